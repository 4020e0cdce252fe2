// The commands of update transcripts: one service, its nodes, and time.
//
//   nodes N                            must come first
//   history N                          how many terminated tasks a slot keeps
//   create KEY=VALUE...                creates the service; see kSettings for the keys
//   update KEY=VALUE... | rollback     as an administrator would
//   report SLOT STATE                  reports a state for the slot's newest wanted task
//   old SLOT STATE                     the same for its oldest unterminated task
//   stopped SLOT                       reports that task as stopped
//   obey                               all nodes step their tasks to the desired state
//   lose N | regain N | leave N        changes a node's state
//   drain N | activate N               changes its availability
//   files SLOT                         its node reports that the task's binds are no folders
//   pass DURATION                      advances time
//   leader                             another manager takes over
//
// Each command answers with the state of the update and a line per slot, unless nothing changed. A
// task is IMAGE@NODE and its state; "held" is desired READY, "stopping" desired SHUTDOWN. Tasks
// that have ended are not shown.
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <sstream>

#include "core/model/duration.hpp"
#include "core/model/update_state.hpp"
#include "tests/script/transcript.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {
namespace {

using model::ServiceSpec;
using model::TaskState;

model::Nanoseconds duration(const std::string& text) {
  return model::parse_duration(text).value();
}

using Setting = void (*)(ServiceSpec&, const std::string& value);

model::UpdateConfig& update_of(ServiceSpec& spec) {
  return spec.update ? *spec.update : spec.update.emplace();
}
model::UpdateConfig& rollback_of(ServiceSpec& spec) {
  return spec.rollback ? *spec.rollback : spec.rollback.emplace();
}

model::UpdateFailureAction action(const std::string& word) {
  if (word == "continue") return model::UpdateFailureAction::proceed;
  return word == "rollback" ? model::UpdateFailureAction::rollback
                            : model::UpdateFailureAction::pause;
}

const std::map<std::string, Setting> kSettings = {
    {"image", [](ServiceSpec& s, const std::string& v) { s.task.container.image = v; }},
    {"force", [](ServiceSpec& s, const std::string& v) { s.task.force_update = std::stoull(v); }},
    {"auth", [](ServiceSpec& s, const std::string& v) { s.task.registry_auth = v; }},
    {"replicas",
     [](ServiceSpec& s, const std::string& v) { s.mode = model::Replicated{std::stoull(v)}; }},
    {"label", [](ServiceSpec& s, const std::string& v) { s.labels["label"] = v; }},
    {"deadline",
     [](ServiceSpec& s, const std::string& v) { s.labels["skep.progress-deadline"] = v; }},
    {"node-loss-grace",
     [](ServiceSpec& s, const std::string& v) { s.labels["skep.node-loss-grace"] = v; }},
    {"volume",  // an empty name: anonymous
     [](ServiceSpec& s, const std::string& v) {
       s.task.container.mounts = {{model::MountType::volume, v, "/data"}};
     }},
    {"bind",  // rw or ro
     [](ServiceSpec& s, const std::string& v) {
       s.task.container.mounts = {{model::MountType::bind, "/srv", "/data", v == "ro"}};
     }},
    {"cpus",
     [](ServiceSpec& s, const std::string& v) {
       s.task.reservations = model::Resources{std::stoll(v) * 1'000'000'000, 0, 0};
     }},
    {"constraint",
     [](ServiceSpec& s, const std::string& v) {
       s.task.placement.emplace();
       if (v != "none") s.task.placement->constraints = {v};
     }},
    {"per-node",
     [](ServiceSpec& s, const std::string& v) {
       s.task.placement.emplace().max_replicas_per_node = std::stoull(v);
     }},
    {"grace", [](ServiceSpec& s,
                 const std::string& v) { s.task.container.stop_grace_period = duration(v); }},
    {"restart",
     [](ServiceSpec& s, const std::string& v) {
       s.task.restart.emplace().condition =
           v == "none" ? model::RestartCondition::none : model::RestartCondition::any;
     }},
    {"attempts",
     [](ServiceSpec& s, const std::string& v) {
       s.task.restart.emplace().max_attempts = std::stoull(v);
     }},
    {"parallelism",
     [](ServiceSpec& s, const std::string& v) { update_of(s).parallelism = std::stoull(v); }},
    {"delay", [](ServiceSpec& s, const std::string& v) { update_of(s).delay = duration(v); }},
    {"monitor", [](ServiceSpec& s, const std::string& v) { update_of(s).monitor = duration(v); }},
    {"ratio",
     [](ServiceSpec& s, const std::string& v) { update_of(s).max_failure_ratio = std::stod(v); }},
    {"order",
     [](ServiceSpec& s, const std::string& v) {
       update_of(s).order =
           v == "start-first" ? model::UpdateOrder::start_first : model::UpdateOrder::stop_first;
     }},
    {"on-failure",
     [](ServiceSpec& s, const std::string& v) { update_of(s).failure_action = action(v); }},
    {"rollback-parallelism",
     [](ServiceSpec& s, const std::string& v) { rollback_of(s).parallelism = std::stoull(v); }},
    {"rollback-on-failure",
     [](ServiceSpec& s, const std::string& v) { rollback_of(s).failure_action = action(v); }},
};

class UpdateScript {
 public:
  std::string run(const std::string& command) {
    std::istringstream words(command);
    std::string verb;
    words >> verb;
    if (verb == "nodes") {
      world_ = std::make_unique<test::World>(number(words));
      return {};
    }
    if (!world_) return "error: `nodes N` comes first\n";
    const std::string error = act(verb, words);
    if (!error.empty()) return "error: " + error + "\n";
    std::string now = state();
    return std::exchange(shown_, now) == now ? "nothing\n" : now;
  }

 private:
  static size_t number(std::istream& words) {
    size_t value = 0;
    words >> value;
    return value;
  }

  std::string act(const std::string& verb, std::istream& words) {
    std::string word;
    if (verb == "history") return keep_history(number(words));
    if (verb == "create") return change(test::World::spec("web", 1), words);
    if (service_.none()) return "`create` comes first";
    if (verb == "update") return change(spec(), words);
    if (verb == "rollback") return rollback();
    if (verb == "obey") return obey();
    if (verb == "report" || verb == "old") {
      const size_t slot = number(words);
      words >> word;
      return report(slot, word, verb == "old" ? Which::oldest : Which::newest_wanted);
    }
    if (verb == "stopped") return report(number(words), "shutdown", Which::oldest);
    if (verb == "lose") return world_->lose(number(words) - 1), "";
    if (verb == "regain") return world_->regain(number(words) - 1), "";
    if (verb == "leave") {
      const model::NodeId node = world_->node(number(words) - 1);
      return world_->ask([&](store::Draft& draft) { return planner::node_left(draft, node), ""; });
    }
    if (verb == "files") return binds_files_only(number(words));
    if (verb == "drain" || verb == "activate") {
      using enum model::NodeAvailability;
      const Status done =
          world_->set_availability(number(words) - 1, verb == "drain" ? drain : active);
      return done ? "" : done.error().message;
    }
    if (verb == "pass") {
      words >> word;
      return world_->pass(duration(word)), "";
    }
    if (verb == "leader") return world_->forget_and_replan(), "";
    return "no such command";
  }

  ServiceSpec spec() const { return *world_->store().spec_of(*world_->store().service(service_)); }

  std::string change(ServiceSpec spec, std::istream& words) {
    std::string word;
    while (words >> word) {
      const size_t equals = word.find('=');
      const auto setting = kSettings.find(word.substr(0, equals));
      if (setting == kSettings.end()) return "no setting " + word;
      setting->second(spec, word.substr(equals + 1));
    }
    const Status done = world_->ask([&](store::Draft& draft) -> Status {
      if (service_.none()) {
        SKEP_TRY_ASSIGN(service_, planner::create_service(draft, spec, world_->ids()));
        return {};
      }
      return planner::update_service(draft, service_, draft.service(service_)->meta.version, spec);
    });
    return done ? "" : done.error().message;
  }

  std::string keep_history(size_t limit) {
    return world_->ask([&](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.spec.task_history_limit = static_cast<int64_t>(limit);
      draft.put(std::move(cluster));
      return "";
    });
  }

  std::string binds_files_only(size_t slot) {
    return world_->ask([&](store::Draft& draft) {
      for (const auto& task : world_->tasks(service_)) {
        model::TaskStatus status = task->status;
        status.binds_files_only = task->slot == slot;
        planner::report_status(draft, task->node, {{task->id, status}}, world_->now());
      }
      return "";
    });
  }

  std::string rollback() {
    const Status done = world_->ask([&](store::Draft& draft) {
      return planner::rollback_service(draft, service_, draft.service(service_)->meta.version);
    });
    return done ? "" : done.error().message;
  }

  enum class Which : uint8_t { newest_wanted, oldest };
  std::string report(size_t slot, const std::string& word, Which which) {
    const std::optional<TaskState> state = model::parse_task_state(word);
    store::Row<model::Task> chosen;
    for (const auto& task : world_->tasks(service_)) {
      if (task->slot != slot || task->ended()) continue;
      if (which == Which::newest_wanted && task->desired > TaskState::running) continue;
      if (!chosen || (chosen->id < task->id) == (which == Which::newest_wanted)) chosen = task;
    }
    if (!state || !chosen) return "no such state, or no such task in that slot";
    world_->report(*chosen, *state);
    return {};
  }

  // Runs until all agents are idle.
  std::string obey() {
    uint64_t entries = 0;
    do {
      entries = world_->entries();
      world_->agents_obey();
    } while (world_->entries() != entries);
    return {};
  }

  std::string node_name(model::NodeId id) const {
    for (size_t i = 0; i < world_->nodes(); ++i) {
      if (world_->node(i) == id) return std::to_string(i + 1);
    }
    return "nowhere";
  }

  std::string task_text(const model::Task& task) const {
    std::string text = world_->store().spec_of(task)->task.container.image + "@" +
                       node_name(task.node) + " " +
                       std::string(model::task_state_name(task.status.state));
    if (task.desired == TaskState::ready) text += " held";
    if (task.desired > TaskState::running) text += " stopping";
    if (!task.status.error.empty()) text += " \"" + task.status.error + "\"";
    return text;
  }

  std::string state() const {
    std::string text;
    const auto service = world_->store().service(service_);
    if (!service) return text;
    if (service->update_status) {
      text += model::update_state_name(service->update_status->state);
      text += ": " + service->update_status->message + "\n";
    }
    std::map<model::Slot, std::string> slots;
    for (const auto& task : world_->tasks(service_)) {
      std::string& line = slots[task->slot];
      if (!task->ended()) line += (line.empty() ? "" : ", ") + task_text(*task);
    }
    for (const auto& [slot, line] : slots) {
      text += slot.str() + ": " + (line.empty() ? "ended" : line) + "\n";
    }
    return text;
  }

  std::unique_ptr<test::World> world_;
  model::ServiceId service_;
  std::string shown_;
};

}  // namespace
}  // namespace skep::script

int main(int argc, char** argv) {
  return skep::script::run_transcripts(argc, argv, [] {
    const auto script = std::make_shared<skep::script::UpdateScript>();
    return [script](const std::string& command) { return script->run(command); };
  });
}
