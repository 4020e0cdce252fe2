// `skep logs` and `skep service logs`: print containers' output, keeping stdout and stderr apart.
//
// A log is raw bytes if the container has a terminal, and multiplexed frames otherwise, so we
// inspect the container first. A service's log lines carry ids, which we resolve to names.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <atomic>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"

namespace skep::cli {
namespace {

// --- the lines of a service's log
//
// Takes apart a line of a service's log, as the daemon sends it with `details`:
//
//   [TIME ]team=a,com.docker.swarm.node.id=N,....service.id=S,....task.id=T TEXT

struct ServiceLogLine {
  std::string time;     // includes the following space; empty without --timestamps
  std::string details;  // KEY=VALUE pairs as sent, without the node, service and task ids
  std::string node;
  std::string service;
  std::string task;
  std::string slot;  // only of a task that has left the history
  std::string text;
};

// Returns nullopt for a line without a task id, such as an error from the daemon in a raw TTY log.
std::optional<ServiceLogLine> parse_service_log_line(std::string_view line) {
  const auto take = [](std::string_view& from, char separator) {
    const std::string_view word = from.substr(0, from.find(separator));
    from.remove_prefix(std::min(word.size() + 1, from.size()));
    return word;
  };
  ServiceLogLine parsed;
  std::string_view details = take(line, ' ');
  if (details.find('=') == std::string_view::npos) {  // unlike the details, a time has no "="
    parsed.time = std::string(details) + " ";
    details = take(line, ' ');
  }
  while (!details.empty()) {
    const std::string_view pair = take(details, ',');
    std::string_view value = pair;
    const std::string_view name = take(value, '=');
    if (name == "com.docker.swarm.node.id") {
      parsed.node = value;
    } else if (name == "com.docker.swarm.service.id") {
      parsed.service = value;
    } else if (name == "com.docker.swarm.task.id") {
      parsed.task = value;
    } else if (name == "skep.slot") {
      parsed.slot = value;
    } else {
      parsed.details.append(parsed.details.empty() ? "" : ",").append(pair);
    }
  }
  if (parsed.task.empty()) return std::nullopt;
  parsed.text = line;
  return parsed;
}

// --- the commands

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
  std::optional<std::string> grep;  // for services only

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

void write_log(OutputStream stream, std::string_view bytes) {
  print_raw(bytes, stream == OutputStream::standard_error ? stderr : stdout);
}

Status copy_logs(const Daemon& daemon, const std::string& path, bool framed,
                 const FramedStream::Sink& sink) {
  FramedStream frames;
  Status broken;
  SKEP_TRY(daemon.stream(path, [&](std::string_view chunk) {
    if (!framed) {
      sink(OutputStream::standard_output, chunk);
      return true;
    }
    broken = frames.feed(chunk, sink);
    return broken.has_value();
  }));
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
  SKEP_TRY(
      copy_logs(daemon, path + "/logs" + query, !flag_at(container, "/Config/Tty"), write_log));
  return 0;
}

// Prints a service's log lines as "web.1.TASK@NODE    | text". Relies on the daemon to end every
// line with a newline, and never to interleave lines.
class ServiceLogPrinter {
 public:
  ServiceLogPrinter(const Daemon& daemon, const LogOptions& options)
      : daemon_(daemon), options_(options), names_(daemon, !options.no_resolve) {}

  void feed(OutputStream stream, std::string_view bytes) {
    for (size_t end; (end = bytes.find('\n')) != std::string_view::npos;) {
      begun_ += bytes.substr(0, end + 1);
      bytes.remove_prefix(end + 1);
      write_log(stream, shown(begun_));
      begun_.clear();
    }
    begun_ += bytes;
    constexpr size_t kBegunBytesMax = 16 << 20;  // only a faulty node sends such a line
    if (begun_.size() > kBegunBytesMax) feed(stream, "\n");
  }

 private:
  std::string shown(const std::string& text) {
    const std::optional<ServiceLogLine> line = parse_service_log_line(text);
    if (!line) return text;
    std::string& origin = origins_[line->task];
    if (origin.empty()) {
      origin = names_.service(line->service);
      // As in Docker, all tasks of a global service show slot 0. The node name, which is appended
      // below, tells them apart.
      if (!line->slot.empty()) {
        origin += "." + model::printable(line->slot);
      } else if (const Result<Json> task = daemon_.get("/tasks/" + url_escape(line->task))) {
        origin += "." + std::to_string(integer_at(*task, "/Slot"));
      }
      if (!options_.no_task_ids)
        origin += "." + (options_.no_trunc ? line->task : short_id(line->task));
      origin += "@" + names_.node(line->node);
    }
    return line->time + origin + "    | " + (options_.details ? line->details + " " : "") +
           line->text;
  }

  const Daemon& daemon_;
  const LogOptions& options_;
  TaskNames names_;
  std::map<std::string, std::string> origins_;  // by task
  std::string begun_;
};

Result<int> service_logs(const LogOptions& options, const std::string& name, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string query, options.query());
  std::string path = "/services/" + url_escape(name);
  Result<Json> subject = daemon.get(path);
  if (!subject && subject.error().kind == ErrorKind::not_found) {
    path = "/tasks/" + url_escape(name);
    subject = daemon.get(path);
  }
  if (!subject) {
    if (subject.error().kind != ErrorKind::not_found) return fail(subject.error());
    return fail(ErrorKind::not_found,
                "no such task or service: " + name + "; see `skep service ls`");
  }
  const bool tty = flag_at(*subject, "/Spec/TaskTemplate/ContainerSpec/TTY") ||
                   flag_at(*subject, "/Spec/ContainerSpec/TTY");
  path += "/logs" + query;
  // A plain --tail leaves out former tasks, because it would print the last lines of each of them.
  if (options.tail.value_or("all") == "all" || options.since || options.until || options.grep)
    path += "&former=1";
  if (options.raw) {
    SKEP_TRY(copy_logs(daemon, path, !tty, write_log));
    return 0;
  }
  ServiceLogPrinter printer(daemon, options);
  SKEP_TRY(
      copy_logs(daemon, path + "&details=1", !tty,
                [&](OutputStream stream, std::string_view bytes) { printer.feed(stream, bytes); }));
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
  command.flag("--raw", options.raw, "Do not put the task and node before each line");
  command.flag("--no-resolve", options.no_resolve, "Show ids instead of names");
  command.flag("--no-task-ids", options.no_task_ids, "Leave out the tasks' ids");
  command.flag("--no-trunc", options.no_trunc, "Don't shorten the tasks' ids");
  return [&](const Strings& names) -> Result<int> {
    if (names.size() == 1) return service_logs(options, names[0], daemon);
    std::atomic<int> code = 0;
    std::vector<std::jthread> readers;
    for (const std::string& name : names) {
      readers.emplace_back([&] {
        const Result<int> shown = service_logs(options, name, daemon);
        if (shown) return;
        std::fprintf(stderr, "%s: %s\n", name.c_str(), shown.error().message.c_str());
        code = 1;
      });
      if (!options.follow) readers.clear();  // waits, so the services are printed in order
    }
    readers.clear();
    return code.load();
  };
}

}  // namespace skep::cli
