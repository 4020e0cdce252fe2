// `skep status`: shows the cluster's health, with a summary line and each check's findings.
//
// The first line and the exit code follow the convention of Nagios' plugins, which most monitors
// read: 0 is ok, 1 a warning, 2 critical, and 3 means that the status is unknown.
// SPDX-License-Identifier: Apache-2.0
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::cli {
namespace {

constexpr int kStatusUnknown = 3;
constexpr size_t kProblemsShownMax = 5;  // for each check, without --all

struct StatusOptions {
  bool all = false;
  std::optional<std::string> format;
};

// Returns a message for each problem that `check` found, worst first, or else the check's summary.
std::vector<std::string> texts_of_check(const Json& status, const Json& check) {
  std::vector<std::string> texts;
  for (const Json& problem : array_at(status, "/Problems")) {
    if (text_at(problem, "/Check") != text_at(check, "/Name")) continue;
    const std::string why = text_at(problem, "/Why");
    texts.push_back(text_at(problem, "/What") + (why.empty() ? "" : ": " + why));
  }
  return texts.empty() ? model::split(text_at(check, "/Summary"), '\n') : texts;
}

void print_checks(const Json& status, const StatusOptions& options) {
  int64_t hidden = 0;
  for (const Json& check : array_at(status, "/Checks")) {
    std::vector<std::string> texts = texts_of_check(status, check);
    if (!options.all && texts.size() > kProblemsShownMax) texts.resize(kProblemsShownMax);
    hidden += std::max<int64_t>(0, integer_at(check, "/Problems") - std::ssize(texts));
    std::string name = text_at(check, "/Name"), level = text_at(check, "/Level");
    for (const std::string& text : texts) {
      std::printf("%-14s%-10s%s\n", std::exchange(name, "").c_str(),
                  std::exchange(level, "").c_str(), model::printable(text).c_str());
    }
  }
  if (hidden > 0)
    std::printf("and %s more%s\n", std::to_string(hidden).c_str(),
                options.all ? "" : ": skep status --all");
}

// Quotes the end of the log of each task that began a run of failures, since that often names the cause.
void quote_first_failures(const Json& problems, const Daemon& daemon) {
  const RequestOptions brief{.timeout = std::chrono::seconds(1)};
  std::set<std::string> asked;
  for (const Json& problem : problems) {
    const std::string id = text_at(problem, "/Task");
    if (id.empty() || asked.size() == kProblemsShownMax || !asked.insert(id).second) continue;
    const Result<Json> task = daemon.exchange(Method::get, "/tasks/" + url_escape(id), {}, brief);
    if (!task || !flag_at(*task, "/FirstFailure")) continue;
    const Result<std::string> output = last_output(daemon, *task, brief);
    if (!output) return;  // a monitor doesn't wait for more nodes that don't answer
    Strings lines = model::split(model::replace_all(*output, "\r", ""), '\n');
    std::erase(lines, "");
    if (lines.empty()) continue;
    std::printf("%s\n", model::printable("The first failure of " + text_at(problem, "/Name") +
                                         " ended with: " + ellipsis(lines.back(), 200))
                            .c_str());
  }
}

Result<int> show_status(const StatusOptions& options, const Daemon& daemon) {
  const RequestOptions brief{.timeout = std::chrono::seconds(9)};  // monitors give up after 10 s
  SKEP_TRY_ASSIGN(const Json status, daemon.exchange(Method::get, "/skep/v1/status", {}, brief));
  const std::string level = text_at(status, "/Level");
  const int code = level == "ok" ? 0 : level == "warning" ? 1 : 2;
  if (options.format)
    return print_objects(std::vector<Json>(1, status), options.format).map([&] { return code; });
  const Json& problems = array_at(status, "/Problems");
  const std::string worst =
      problems.empty() ? "the cluster is well" : text_at(problems.front(), "/What");
  std::printf("%s: %s\n",
              code == 0   ? "OK"
              : code == 1 ? "WARNING"
                          : "CRITICAL",
              model::printable(worst).c_str());
  print_checks(status, options);
  quote_first_failures(problems, daemon);
  return code;
}

}  // namespace

void add_status_command(Command root, const Daemon& daemon) {
  const Command command = root.command(
      "status", "Say what is wrong (exit code 0: nothing, 1: warning, 2: critical, 3: unknown)");
  StatusOptions& options = command.own<StatusOptions>();
  command.flag("-a,--all", options.all, "List all problems, not only each check's worst five");
  command.text("--format", options.format, "string", "Format output: 'json', or a Go template");
  command.run([&](const Strings&) -> Result<int> {
    const Result<int> code = show_status(options, daemon);
    if (!code)
      std::fprintf(options.format ? stderr : stdout, "UNKNOWN: %s\n", code.error().message.c_str());
    return code.value_or(kStatusUnknown);
  });
}

}  // namespace skep::cli
