// Polls the managers' verdict. Only where no leader judges does it sum up the services' standings itself.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/watch.hpp"

#include <nlohmann/json.hpp>

#include "cli/commands/task_rows.hpp"
#include "core/base/printable.hpp"
#include "core/model/releases.hpp"

namespace skep::cli {
namespace {

// The leader's deadline began a moment before the client's, so its verdict usually comes first.
constexpr std::chrono::seconds kVerdictWait{5};

class Watcher {
 public:
  Watcher(const Daemon& daemon, const Awaited& awaited, model::WallTime deadline)
      : daemon_(daemon), awaited_(awaited), deadline_(deadline) {}

  Result<ProgressStep> poll() {
    const Result<Json> progress =
        daemon_.get("/skep/v1/progress?stack=" + url_escape(awaited_.stack) +
                    "&revision=" + std::to_string(awaited_.revision) +
                    "&after=" + url_escape(awaited_.since) + awaited_.options);
    if (progress) return read(*progress);
    if (progress.error().kind == ErrorKind::denied || now() > deadline_)
      return fail(progress.error());
    // The error may be temporary, as during a leader election.
    return ProgressStep{{{"trying again", progress.error().message, {}}}};
  }

  Watched result;
  std::string last_lines;

 private:
  ProgressStep read(const Json& progress) {
    const Json& deploy = value_at(progress, "/Deploy");
    const std::string outcome = text_at(deploy, "/Outcome");
    const bool is_newest = integer_at(progress, "/Newest") == awaited_.revision;
    const Json& services = array_at(progress, "/Services");
    ProgressStep step;
    if (is_newest) show(services, step);
    result.stays_failed = outcome == "failed";
    result.kept = array_at(deploy, "/Kept").get<Strings>();
    result.base = integer_at(deploy, "/Base");
    result.rollback_to = integer_at(deploy, "/RollbackTo");
    result.backup = text_at(deploy, "/Backup");
    result.warnings = array_at(progress, "/Warnings").get<Strings>();
    result.is_undone = outcome == model::kOutcomeNames[size_t(model::Deploy::Outcome::rolled_back)];
    if (!text_at(deploy, "/Culprit").empty() && outcome != "good") {
      blame(text_at(deploy, "/Culprit"), text_at(deploy, "/Task"), text_at(deploy, "/Why"));
      if (outcome != "running") step.end = ProgressEnd::succeeded;
    } else if (outcome == "running") {
      if (now() > deadline_ + kVerdictWait) give_up(services, step);
    } else if (outcome == "superseded" || (!is_newest && outcome != "good")) {
      blame("", "",
            "stack " + awaited_.stack +
                " was changed again in the meantime; see `skep stack history`");
      step.end = ProgressEnd::succeeded;
    } else if (is_newest) {
      sum_up(services, step);
    } else {
      step.end = ProgressEnd::succeeded;
    }
    return step;
  }

  bool is_awaited(const Json& service) const {
    return awaited_.names.contains(text_at(service, "/Name")) || flag_at(service, "/Watched");
  }

  void show(const Json& services, ProgressStep& step) {
    result.passed_over.clear();
    for (const Json& service : services) {
      const std::string name = text_at(service, "/Name");
      const bool is_up = text_at(service, "/State") == "up";
      if ((is_up && !shown_.contains(name)) || (awaited_.stack.empty() && !is_awaited(service)))
        continue;
      shown_.insert(name);
      step.lines.push_back({name, model::printable(text_at(service, "/Text")), {}});
      if (is_up || is_awaited(service)) continue;
      step.lines.back().text += " (not waited for)";
      result.passed_over.push_back(name);
    }
  }

  void sum_up(const Json& services, ProgressStep& step) {
    step.end = ProgressEnd::succeeded;
    for (const Json& service : services) {
      const std::string name = text_at(service, "/Name"), state = text_at(service, "/State");
      if (!is_awaited(service) || state == "up") continue;
      if (awaited_.excuses_others && flag_at(service, "/HeldUp") &&
          !awaited_.shown.contains(name)) {
        result.passed_over.push_back(name);
        continue;
      }
      step.end = ProgressEnd::waiting;
      if (state != "failed" && now() <= deadline_) continue;
      blame(name, text_at(service, "/Task"),
            name + (state == "failed" ? " has failed: " : " wasn't up in time: ") +
                text_at(service, "/Text"));
      step.end = ProgressEnd::succeeded;
      return;
    }
  }

  void give_up(const Json& services, ProgressStep& step) {
    for (const Json& service : services) {
      if (!is_awaited(service) || text_at(service, "/State") == "up") continue;
      if (result.failure.empty() || flag_at(service, "/HeldUp"))
        result.failure = text_at(service, "/Name") + " isn't up yet: " + text_at(service, "/Text") +
                         "; the deploy goes on, and `skep stack history` will show its outcome";
      result.end = Watched::End::failed;
      step.end = ProgressEnd::succeeded;
    }
  }

  // The log is read at once, because a rollback may remove the task.
  void blame(const std::string& service, const std::string& task, const std::string& why) {
    result.end = Watched::End::failed;
    result.failure = model::printable(why);
    if (std::exchange(result.culprit, service) == service) return;
    const Result<std::string> filters = task_filters({}, "service", {service});
    const Result<Json> tasks = daemon_.get("/tasks?fold=1&filters=" + filters.value_or(""));
    if (tasks) last_lines = last_failures_text(daemon_, *tasks, {});
    const Result<Json> hanging = task.empty() ? Json() : daemon_.get("/tasks/" + task);
    if (hanging && hanging->is_object() && text_at(*hanging, "/Status/State") != "failed")
      last_lines = last_lines_text(daemon_, *hanging, "task", {});
  }

  const Daemon& daemon_;
  const Awaited& awaited_;
  const model::WallTime deadline_;
  std::set<std::string> shown_ = awaited_.shown;
};

}  // namespace

Result<Json> read_progress(const Daemon& daemon, const std::string& stack) {
  const Result<Json> progress = daemon.get("/skep/v1/progress?stack=" + url_escape(stack));
  if (progress || progress.error().kind != ErrorKind::not_found) return progress;
  return fail(ErrorKind::precondition,
              "this manager is older than this command; run `skep machine upgrade`, or use the "
              "`skep` of its version");
}

Result<Watched> watch_services(const Daemon& daemon, const Awaited& awaited,
                               const WaitOptions& wait) {
  Watcher watcher(daemon, awaited, wait.deadline());
  SKEP_TRY_ASSIGN(const ProgressEnd end,
                  show_progress([&] { return watcher.poll(); }, {wait.quiet}));
  std::fputs(watcher.last_lines.c_str(), stderr);
  if (end == ProgressEnd::waiting) watcher.result.end = Watched::End::interrupted;
  return watcher.result;
}

}  // namespace skep::cli
