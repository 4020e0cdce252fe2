// `skep logs` and `skep service logs`: print containers' output, keeping stdout and stderr apart.
//
// A log is raw bytes if the container has a terminal, and multiplexed frames otherwise, so we
// inspect the container first. The manager puts each task's name before its lines.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

struct LogOptions {
  bool follow = false;
  bool timestamps = false;
  bool details = false;
  bool raw = false;  // this flag and the next three are for services only
  bool no_resolve = false;
  bool no_task_ids = false;
  bool no_trunc = false;
  std::optional<std::string> since;
  std::optional<std::string> until;
  std::optional<std::string> tail;
  std::optional<std::string> grep;  // this and the next are for services only
  std::optional<uint64_t> around;

  void declare(const Command& command) {
    command.flag("-f,--follow", follow, "Follow log output");
    command.flag("-t,--timestamps", timestamps, "Show timestamps");
    command.flag("--details", details, "Show extra details provided to logs");
    command.text("--since", since, "string",
                 "Show logs since timestamp (e.g. \"2013-01-02T13:23:37Z\") or relative (e.g. "
                 "\"42m\" for 42 minutes)");
    command.text("--until", until, "string",
                 "Show logs before a timestamp or relative (e.g. \"42m\" for 42 minutes)");
    command.text("-n,--tail", tail, "string",
                 "Number of lines to show from the end of the logs (default \"all\")");
  }

  Result<std::string> query() const {
    std::string out = "?stdout=1&stderr=1&tail=" + url_escape(tail.value_or("all"));
    if (follow) out += "&follow=1";
    if (timestamps) out += "&timestamps=1";
    if (details) out += "&details=1";
    if (grep) out += "&grep=" + url_escape(*grep);
    if (around && !grep)
      return fail(ErrorKind::invalid, "-C shows the lines around a match, so it needs --grep");
    if (around) out += "&context=" + std::to_string(*around);
    if (since) {
      SKEP_TRY_ASSIGN(const std::string moment, parse_moment(*since, now()));
      out += "&since=" + moment;
    }
    if (until) {
      SKEP_TRY_ASSIGN(const std::string moment, parse_moment(*until, now()));
      out += "&until=" + moment;
    }
    return out;
  }
};

// Writes as much at once as has arrived for one stream.
Status copy_logs(const Daemon& daemon, const std::string& path, bool framed) {
  std::string unwritten;
  OutputStream current = OutputStream::standard_output;
  bool is_read = true;
  const auto write = [&] {
    is_read &= print_raw(unwritten, current == OutputStream::standard_error ? stderr : stdout);
    unwritten.clear();
  };
  const FramedStream::Sink collect = [&](OutputStream stream, std::string_view bytes) {
    if (stream != current) write();
    current = stream;
    unwritten += bytes;
  };
  FramedStream frames;
  Status broken;
  SKEP_TRY(daemon.stream(path, [&](std::string_view chunk) {
    framed ? void(broken = frames.feed(chunk, collect)) : collect(current, chunk);
    write();
    return broken && is_read;
  }));
  if (!is_read) return fail(ErrorKind::internal, "can't write the output");
  SKEP_TRY(broken);
  if (!frames.at_boundary()) {
    return fail(ErrorKind::unavailable,
                "the log stream ended in the middle of a line; run the command again");
  }
  return {};
}

Result<int> container_logs(const LogOptions& options, const std::string& name,
                           const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string query, options.query());
  const std::string path = "/containers/" + url_escape(name);
  SKEP_TRY_ASSIGN(const Json container, daemon.get(path + "/json?service=1"));
  SKEP_TRY(copy_logs(daemon, path + "/logs" + query, !flag_at(container, "/Config/Tty")));
  return 0;
}

// Prints the lines of services or tasks by their time, as "web.1.TASK@NODE    | text".
Result<int> service_logs(const LogOptions& options, const Strings& names, const Daemon& daemon) {
  constexpr int kShortDigits = 12, kAllDigits = 64;
  SKEP_TRY_ASSIGN(std::string query, options.query());
  for (const std::string& name : names) query += "&of=" + url_escape(name);
  // A plain --tail leaves out former tasks, because it would print the last lines of each of them.
  if (options.tail.value_or("all") == "all" || options.since || options.until || options.grep)
    query += "&former=1";
  query += fmt::format("&origin={}&id-digits={}",
                       options.raw          ? "none"
                       : options.no_resolve ? "ids"
                                            : "names",
                       options.no_task_ids ? 0
                       : options.no_trunc  ? kAllDigits
                                           : kShortDigits);
  SKEP_TRY(copy_logs(daemon, "/skep/v1/task-logs" + query, /*framed=*/true));
  return 0;
}

}  // namespace

void add_log_command(Command parent, const Daemon& daemon) {
  const Command command = parent.command("logs", "Fetch the logs of a container", "CONTAINER");
  LogOptions& options = command.own<LogOptions>();
  options.declare(command);
  command.run(
      [&](const Strings& arguments) { return container_logs(options, arguments[0], daemon); });
}

void add_service_logs(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("logs", "Fetch the logs of a service or task", "SERVICE|TASK");
  command.run(declare_service_logs(command, daemon));
}

Action declare_service_logs(const Command& command, const Daemon& daemon) {
  LogOptions& options = command.own<LogOptions>();
  options.declare(command);
  command.text("--grep", options.grep, "string", "Show only the lines with this text, in any case");
  command.number("-C,--grep-context", options.around,
                 "Also show this many lines of the task before and after each match");
  command.flag("--raw", options.raw, "Do not put the task and node before each line");
  command.flag("--no-resolve", options.no_resolve, "Show ids instead of names");
  command.flag("--no-task-ids", options.no_task_ids, "Leave out the tasks' ids");
  command.flag("--no-trunc", options.no_trunc, "Don't shorten the tasks' ids");
  return [&](const Strings& names) { return service_logs(options, names, daemon); };
}

}  // namespace skep::cli
