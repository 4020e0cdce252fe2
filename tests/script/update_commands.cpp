// The commands of update transcripts: one service, its nodes, and time.
//
//   nodes N                            must come first
//   history N                          how many terminated tasks a slot keeps
//   create KEY=VALUE...                creates the service; see kSettings for the keys
//   update KEY=VALUE... | rollback     as an administrator would
//   canary N KEY=VALUE... | promote    an update that stops after N slots, and its continuation
//   rebalance | delete                 evens out the service, or removes it
//   other KEY=VALUE... | use NAME      goes on with a new service, or with an existing one
//   report SLOT STATE                  reports a state for the slot's newest wanted task
//   old SLOT STATE                     the same for its oldest unterminated task
//   stopped SLOT                       reports that task as stopped
//   obey                               all nodes step their tasks to the desired state
//   lose N | regain N | leave N        changes a node's state
//   shutdown N | boot N                the node says that it shuts down, or that it is back
//   unheard N                          the node stays silent after the managers' shutdown
//   interrupted SLOT                   its node has stopped the slot's oldest task for a shutdown
//   closed SLOT                        the slot's newest task runs, but its site's port is closed
//   drain N | pause N | activate N     changes its availability
//   zone N VALUE                       sets its label "zone"
//   join | remove N                    adds a node, or removes one by force
//   name N HOSTNAME                    sets its host name
//   files SLOT                         its node reports that the task's binds are no folders
//   anonymous SLOT PATH|NAME           its node reports an anonymous volume of the task
//   unwritten SLOT | written SLOT      the slot's newest task runs, and its node has looked at its folder
//   wrote SLOT                         the slot's oldest task still runs, and has written to its folder
//   claims                             lists where the slots have their local volumes
//   pass DURATION                      advances time
//   leader                             another manager takes over
//
// data_commands.hpp, volume_commands.hpp and the files *_command.hpp have more.
//
// Each command answers with the state of the update and a line per slot, unless nothing changed. A
// task is IMAGE@NODE and its state; "held" is desired READY, "stopping" desired SHUTDOWN. Tasks
// that have ended are not shown, except by `tasks`, which lists all. In a global mode, SLOT is the
// number of a node.
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <numeric>
#include <set>
#include <sstream>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/base/units.hpp"
#include "core/data/where.hpp"
#include "core/requests/rollout_requests.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "tests/script/data_commands.hpp"
#include "tests/script/https_command.hpp"
#include "tests/script/notify_command.hpp"
#include "tests/script/plugin_command.hpp"
#include "tests/script/status_command.hpp"
#include "tests/script/timeline_command.hpp"
#include "tests/script/transcript.hpp"
#include "tests/script/volume_commands.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {
namespace {

using model::ServiceSpec;
using model::TaskState;

model::Mount observed_folder(const std::string& name) {
  model::Mount mount{model::MountType::volume, name, "/folder"};
  mount.volume.emplace().labels = {{model::kStackObservedLabel, "true"}};
  return mount;
}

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

model::VolumeDriverConfig& driver_of(ServiceSpec& spec) {
  return spec.task.container.mounts.at(0).volume.emplace().driver.emplace();
}

model::ReplicatedJob& job_of(ServiceSpec& spec) {
  return std::get<model::ReplicatedJob>(spec.mode);
}

model::UpdateFailureAction action(const std::string& word) {
  if (word == "continue") return model::UpdateFailureAction::proceed;
  return word == "rollback" ? model::UpdateFailureAction::rollback
                            : model::UpdateFailureAction::pause;
}

// A Setting of one statement, in which `s` is the spec and `v` the value.
#define SKEP_SETS(...) [](ServiceSpec& s, [[maybe_unused]] const std::string& v) { __VA_ARGS__; }

const std::map<std::string, Setting> kSettings = {
    {"image", SKEP_SETS(s.task.container.image = v)},
    {"name", SKEP_SETS(s.name = v)},
    {"network-of", SKEP_SETS(s.labels["skep.network-of"] = v)},
    {"needs", SKEP_SETS(s.labels["skep.depends-on"] = v)},
    {"spread", SKEP_SETS(s.task.placement.emplace().spread_over = {v})},
    {"https", SKEP_SETS(s.labels["skep.https"] = v; s.task.networks = {{.target = "net"}})},
    {"stack", SKEP_SETS(s.labels[model::kStackLabel] = v)},
    {"force", SKEP_SETS(s.task.force_update = std::stoull(v))},
    {"auth", SKEP_SETS(s.task.registry_auth = v)},
    {"replicas",
     SKEP_SETS(s.mode = model::Replicated{std::stoull(v)})},
    {"mode",
     [](ServiceSpec& s, const std::string& v) {
       for (const model::Mode& mode : std::initializer_list<model::Mode>{
                model::Replicated(), model::Global(), model::ReplicatedJob(), model::GlobalJob()}) {
         if (model::mode_name(mode) == v) s.mode = mode;
       }
     }},
    {"total",
     SKEP_SETS(job_of(s).total_completions = std::stoull(v))},
    {"concurrent",
     SKEP_SETS(job_of(s).max_concurrent = std::stoull(v))},
    {"label", SKEP_SETS(s.labels["label"] = v)},
    {"deadline",
     SKEP_SETS(s.labels["skep.progress-deadline"] = v)},
    {"node-loss-grace",
     SKEP_SETS(s.labels["skep.node-loss-grace"] = v)},
    {"volume",  // an empty name: anonymous
     SKEP_SETS(s.task.container.mounts = {{model::MountType::volume, v, "/data"}})},
    {"folder", SKEP_SETS(s.task.container.mounts = {observed_folder(v)})},
    {"and-volume",
     SKEP_SETS(s.task.container.mounts.push_back({model::MountType::volume, v, "/" + v}))},
    {"device",  // of the volume, on NFS
     SKEP_SETS(driver_of(s).options = {{"type", "nfs"}, {"device", v}})},
    {"driver",  // of the volume
     SKEP_SETS(driver_of(s).name = v)},
    {"cluster",
     SKEP_SETS(s.task.container.mounts = {{model::MountType::cluster, v, "/data"}})},
    {"readonly",
     SKEP_SETS(s.task.container.mounts.at(0).read_only = true)},
    {"anonymous", SKEP_SETS(s.labels["skep.anonymous-volumes"] = v)},
    {"volumes", SKEP_SETS(s.labels["skep.volumes"] = v; if (v == "none") s.labels.erase("skep.volumes"))},
    {"group", SKEP_SETS(s.labels["skep.group"] = v)},
    {"volume-overlap", SKEP_SETS(s.labels["skep.volume-overlap"] = v)},
    {"schedule", SKEP_SETS(s.labels["skep.schedule"] = model::replace_all(v, "_", " "))},
    {"on-drain", SKEP_SETS(s.labels["skep.on-drain"] = v)},
    {"and-bind", SKEP_SETS(s.task.container.mounts.push_back({model::MountType::bind, v, v}))},
    {"socket",  // rw or ro
     SKEP_SETS(s.task.container.mounts = {{model::MountType::bind, "/run/docker.sock", "/s", v == "ro"}})},
    {"confined", SKEP_SETS(s.task.confined = v == "yes")},
    {"bind",  // rw, ro, or log for the machine's own folder
     SKEP_SETS(s.task.container.mounts = {
                   {model::MountType::bind, v == "log" ? "/var/log" : "/srv", "/data", v == "ro"}})},
    {"cpus",
     SKEP_SETS(s.task.reservations = model::Resources{std::stoll(v) * 1'000'000'000, 0, 0})},
    {"constraint",
     [](ServiceSpec& s, const std::string& v) {
       s.task.placement.emplace();
       if (v != "none") s.task.placement->constraints = {v};
     }},
    {"host-port",
     SKEP_SETS(s.endpoint.emplace().ports = {{.target = 80,
                                      .published = static_cast<uint16_t>(std::stoul(v)),
                                      .mode = model::PublishMode::host}})},
    {"port", SKEP_SETS(s.endpoint.emplace().ports = {{.target = 80, .published = static_cast<uint16_t>(std::stoul(v))}})},
    {"address", SKEP_SETS(s.labels["skep.publish.address"] = v)},
    {"per-node",
     SKEP_SETS(s.task.placement.emplace().max_replicas_per_node = std::stoull(v))},
    {"grace", [](ServiceSpec& s,
                 const std::string& v) { s.task.container.stop_grace_period = duration(v); }},
    {"restart",
     SKEP_SETS(s.task.restart.emplace().condition =
           v == "none" ? model::RestartCondition::none :
           v == "on-failure" ? model::RestartCondition::on_failure : model::RestartCondition::any)},
    {"attempts",
     SKEP_SETS(s.task.restart.emplace().max_attempts = std::stoull(v))},
    {"parallelism",
     SKEP_SETS(update_of(s).parallelism = std::stoull(v))},
    {"delay", SKEP_SETS(update_of(s).delay = duration(v))},
    {"monitor", SKEP_SETS(update_of(s).monitor = duration(v))},
    {"ratio",
     SKEP_SETS(update_of(s).max_failure_ratio = std::stod(v))},
    {"order",
     SKEP_SETS(update_of(s).order =
           v == "start-first" ? model::UpdateOrder::start_first : model::UpdateOrder::stop_first)},
    {"on-failure",
     SKEP_SETS(update_of(s).failure_action = action(v))},
    {"rollback-parallelism",
     SKEP_SETS(rollback_of(s).parallelism = std::stoull(v))},
    {"rollback-on-failure",
     SKEP_SETS(rollback_of(s).failure_action = action(v))},
};

class UpdateScript {
 public:
  std::string run(const std::string& command) {
    std::istringstream words(command);
    std::string verb;
    words >> verb;
    if (verb == "nodes") {
      world_ = std::make_unique<test::World>(number(words));
      volumes_.emplace(*world_);
      data_.emplace(*world_);
      timeline_.follow(*world_);
      return {};
    }
    if (!world_) return "error: `nodes N` comes first\n";
    if (verb == "https") return https_.run(*world_, words);
    if (verb == "notify") return notify_.run(*world_, words);
    if (verb == "plugin") return plugin_.run(*world_, words);
    if (verb == "timeline") return timeline_.run();
    if (verb == "tasks") return history();
    if (verb == "claims") return claims();
    if (verb == "status") return show_status(*world_, words);
    std::optional<Result<std::string>> told = volumes_->act(verb, words);
    if (!told) told = data_->act(verb, words, service_);
    const std::string error = !told ? act(verb, words) : *told ? "" : told->error().message;
    if (!error.empty()) return "error: " + error + "\n";
    const std::string now = state() + volumes_->state() + data_->state();
    const std::string lines = told ? **told : "";
    if (std::exchange(shown_, now) != now) return lines + now;
    return lines.empty() ? "nothing\n" : lines;
  }

 private:
  static size_t number(std::istream& words) {
    size_t value = 0;
    words >> value;
    return value;
  }

  model::Slot slot_of(std::istream& words) const {
    if (model::is_global(spec().mode)) return world_->node(number(words) - 1);
    return number(words);
  }

  std::string act(const std::string& verb, std::istream& words) {
    std::string word;
    if (verb == "history") return keep_history(number(words));
    if (verb == "create") return change(test::World::spec("web", 1), words);
    if (verb == "other") {  // the commands go on with a second service
      service_ = {};
      return change(test::World::spec("other", 1), words);
    }
    if (verb == "use" && words >> word) {
      service_ = world_->store().service_by_name(word)->id;
      return shown_ = "";
    }
    if (service_.none()) return "`create` comes first";
    if (verb == "update") return change(spec(), words);
    if (verb == "canary") return change(spec(), words, number(words));
    if (model::is_among(verb, "rollback promote rebalance delete")) return steer(verb);
    if (verb == "obey") return obey();
    if (verb == "report" || verb == "old") {
      const model::Slot slot = slot_of(words);
      words >> word;
      return report(slot, word, verb == "old" ? Which::oldest : Which::newest_wanted);
    }
    if (verb == "stopped") return report(slot_of(words), "shutdown", Which::oldest);
    if (model::is_among(verb, "interrupted wrote"))
      return report(slot_of(words), verb, Which::oldest);
    if (model::is_among(verb, "closed unwritten written"))
      return report(slot_of(words), verb, Which::newest_wanted);
    if (verb == "lose") return world_->lose(number(words) - 1), "";
    if (verb == "regain") return world_->regain(number(words) - 1), "";
    if (verb == "leave")
      return world_->ask(requests::node_left, world_->node(number(words) - 1)), "";
    if (verb == "files") return binds_files_only(slot_of(words));
    if (verb == "anonymous") return report_anonymous_volume(words);
    if (verb == "join") return world_->join(), "";
    if (model::is_among(verb, "drain pause activate zone name remove shutdown boot unheard"))
      return change_node(verb, words);
    if (verb == "pass") {
      words >> word;
      return world_->pass(duration(word)), "";
    }
    if (verb == "leader") return world_->forget_and_replan(), "";
    return "no such command";
  }

  std::string change_node(const std::string& verb, std::istream& words) {
    const model::NodeId id = world_->node(number(words) - 1);
    const Status done = world_->ask([&](store::Draft& draft) -> Status {
      if (verb == "unheard") {
        requests::node_silent_since_shutdown(draft, id, world_->now());
        return {};
      }
      if (verb == "remove") return requests::remove_node(draft, id, /*force=*/true, world_->now());
      if (verb == "shutdown" || verb == "boot") {
        model::NodeDescription own = draft.node(id)->description;
        own.shutting_down = verb == "shutdown";
        own.takes_no_tasks = false;
        own.error.clear();
        return requests::node_ready(draft, id, own, draft.node(id)->status.address, {});
      }
      model::NodeSpec spec = draft.node(id)->spec;
      if (verb == "zone") words >> spec.labels["zone"];
      if (verb == "name") words >> spec.labels["skep.hostname"];
      if (verb == "drain") spec.availability = model::NodeAvailability::drain;
      if (verb == "pause") spec.availability = model::NodeAvailability::pause;
      if (verb == "activate") spec.availability = model::NodeAvailability::active;
      return requests::update_node(draft, id, draft.node(id)->meta.version, spec);
    });
    return done ? "" : done.error().message;
  }

  ServiceSpec spec() const { return *world_->store().spec_of(*world_->store().service(service_)); }

  std::string change(ServiceSpec spec, std::istream& words, uint64_t canary = 0) {
    std::string word;
    while (words >> word) {
      const size_t equals = word.find('=');
      if (set_https_rule(spec, word)) continue;
      const auto setting = kSettings.find(word.substr(0, equals));
      if (setting == kSettings.end()) return "no setting " + word;
      setting->second(spec, word.substr(equals + 1));
    }
    const Status done = world_->ask([&](store::Draft& draft) -> Status {
      if (service_.none()) {
        SKEP_TRY_ASSIGN(service_, requests::create_service(draft, spec, world_->ids()));
        return {};
      }
      const uint64_t version = draft.service(service_)->meta.version;
      if (canary != 0) return requests::begin_canary(draft, service_, version, spec, canary);
      return requests::update_service(draft, service_, version, spec);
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

  std::string binds_files_only(model::Slot slot) {
    return world_->ask([&](store::Draft& draft) {
      for (const auto& task : world_->tasks(service_)) {
        model::TaskStatus status = task->status;
        status.binds_files_only = task->slot == slot;
        requests::report_status(draft, task->node, {{task->id, status}}, world_->now());
      }
      return "";
    });
  }

  std::string report_anonymous_volume(std::istream& words) {
    const model::Slot slot = slot_of(words);
    std::string volume;
    words >> volume;
    return world_->ask([&](store::Draft& draft) {
      for (const auto& task : world_->tasks(service_)) {
        if (task->slot != slot || !task->wanted()) continue;
        if (volume.starts_with('/'))
          volume = model::anonymous_volume_name(model::anonymous_volume_prefix(*task), volume);
        model::TaskStatus status = task->status;
        status.anonymous_volumes = {volume};
        requests::report_status(draft, task->node, {{task->id, status}}, world_->now());
      }
      return "";
    });
  }

  std::string steer(const std::string& verb) {
    using test::message_of;
    if (verb == "promote") return message_of(world_->ask(requests::promote_canary, service_));
    if (verb == "delete") return message_of(world_->remove(service_));
    if (verb == "rollback") return message_of(world_->roll_back(service_));
    return message_of(world_->ask(requests::rebalance_service, service_, world_->now()));
  }

  enum class Which : uint8_t { newest_wanted, oldest };
  std::string report(model::Slot slot, const std::string& word, Which which) {
    const std::optional<TaskState> state = model::parse_task_state(word);
    store::Row<model::Task> chosen;
    for (const auto& task : world_->tasks(service_)) {
      if (task->slot != slot || task->ended()) continue;
      if (which == Which::newest_wanted && task->desired > TaskState::running) continue;
      if (!chosen || (chosen->id < task->id) == (which == Which::newest_wanted)) chosen = task;
    }
    if (chosen && model::is_among(word, "interrupted closed unwritten written wrote")) {
      return world_->ask([&](store::Draft& draft) {
        model::TaskStatus status = chosen->status;
        if (status.state >= TaskState::starting) status.container.emplace();
        status.interrupted = word == "interrupted";
        status.state = status.interrupted ? TaskState::shutdown : TaskState::running;
        status.unwritten_folders.clear();
        if (word == "unwritten")
          status.unwritten_folders = {draft.spec_of(*chosen)->task.container.mounts.at(0).source};
        if (word == "closed")
          status.conditions.set({model::ConditionKind::required_ports_closed,
                                 "doesn't listen on its port for skep.https: 81",
                                 {},
                                 {81}});
        requests::report_status(draft, chosen->node, {{chosen->id, status}}, world_->now());
        return "";
      });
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
    return id ? std::to_string(world_->index_of(id) + 1) : "nowhere";
  }

  std::string task_text(const model::Task& task) const {
    std::string text = world_->store().spec_of(task)->task.container.image + "@" +
                       node_name(task.node) + " " +
                       std::string(model::task_state_name(task.status.state));
    if (task.desired == TaskState::ready) text += " held";
    if (task.awaits_expected_volumes) text += " if it finds its volumes";
    if (task.desired > TaskState::running) text += " stopping";
    if (!task.status.error().empty()) text += " \"" + task.status.error() + "\"";
    return text;
  }

  std::string slot_name(model::Slot slot) const {
    return slot.node ? "node " + node_name(slot.node) : slot.str();
  }

  std::string history() const {
    std::string text;
    for (const auto& task : world_->tasks(service_)) {
      model::Task shown = *task;
      if (shown.ended()) shown.desired = TaskState::running;  // it isn't "stopping" any more
      text += slot_name(task->slot) + ": " + task_text(shown) + "\n";
    }
    return text;
  }

  std::string claims() const {
    std::set<std::string> lines;
    world_->store().each<model::VolumeClaim>([&](const store::Row<model::VolumeClaim>& claim) {
      const model::VolumeClaim::Place place = data::place_of(world_->store(), *claim);
      lines.insert(
          std::to_string(claim->slot) + ": " + claim->volume + "@" + node_name(place.node) +
          (claim->moved_task ? " \"" + model::move_warning(*claim, place.hostname) + "\"" : "") +
          "\n");
    });
    return lines.empty() ? "none\n" : std::accumulate(lines.begin(), lines.end(), std::string());
  }

  std::string state() const {
    std::string text;
    const auto service = world_->store().service(service_);
    if (!service) return text;
    if (service->job) text += "iteration " + std::to_string(service->job->iteration) + "\n";
    if (service->is_scheduled()) {
      text += service->job->idle ? "idle" : "running";
      text += ", next at " + model::time_text(service->job->schedule->next) + "\n";
    }
    if (service->rollout) {
      text += model::update_state_name(*service->rollout);
      text += ": " + model::rollout_message(*service) + "\n";
    }
    std::map<model::Slot, std::string> slots;
    std::set<model::Slot> completed;
    for (const auto& task : world_->tasks(service_)) {
      std::string& line = slots[task->slot];
      if (service->job && task->status.state == TaskState::complete) completed.insert(task->slot);
      if (!task->ended()) line += (line.empty() ? "" : ", ") + task_text(*task);
    }
    for (const auto& [slot, line] : slots) {
      const char* over = completed.contains(slot) ? "completed" : "ended";
      text += slot_name(slot) + ": " + (line.empty() ? over : line) + "\n";
    }
    return text;
  }

  TimelineScript timeline_;
  std::unique_ptr<test::World> world_;
  std::optional<VolumeScript> volumes_;
  std::optional<DataScript> data_;
  HttpsScript https_;
  NotifyScript notify_;
  PluginScript plugin_;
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
