// Checks the rules for services in a simulated cluster, with one function for each rule.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/service_checks.hpp"

#include <algorithm>

#include "core/base/units.hpp"
#include "core/data/where.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/validate.hpp"
#include "core/store/volumes.hpp"
#include "tests/sim/cluster/tasks.hpp"

namespace skep::sim::cluster {
namespace {

using model::TaskState;
using TaskRow = store::Row<model::Task>;

tl::unexpected<Error> broken(std::string what) {
  return fail(ErrorKind::internal, std::move(what));
}

bool serves(const TaskRow& task) {
  return task && task->desired == TaskState::running && task->status.state == TaskState::running;
}

bool is_live(const TaskRow& task) {
  return task && task->wanted() && !task->ended();
}

bool is_complete(const TaskRow& task) {
  return task->status.state == TaskState::complete && task->desired != TaskState::remove;
}

// A volume lease, a fence or a drained volume stops a task with a cluster volume at any time.
bool may_lose_volume(const model::ServiceSpec& spec) {
  return std::ranges::any_of(spec.task.container.mounts, [](const model::Mount& mount) {
    return mount.type == model::MountType::cluster || mount.volume;
  });
}

// The simulated users mount local volumes writable, and give options only to cluster volumes.
bool has_local_volume(const model::ServiceSpec& spec) {
  return std::ranges::any_of(spec.task.container.mounts, [](const model::Mount& mount) {
    return mount.type == model::MountType::volume && !mount.volume;
  });
}

bool is_drained(const store::Row<model::Node>& node) {
  return node && node->spec.availability == model::NodeAvailability::drain;
}

// Whether the task's node gives no reason to stop it.
bool may_stay(const store::View& view, const model::Task& task) {
  const store::Row<model::Node> node = view.node(task.node);
  return !task.node || (node && !is_down(node) && !is_drained(node) && !node->is_shutting_down());
}

bool is_current(const store::View& view, const model::Service& service, const model::Task& task) {
  // If a task ends before the rebalance gets to it, its replacement is an ordinary restart.
  const bool was_moved = task.stops_for.successor && model::is_rebalancing(service);
  const bool moves = task.stops_for.rebalance && (task.wanted() || was_moved);
  return !moves && view.spec_of(task)->task == view.spec_of(service)->task;
}

// Whether a task of the dependency's current version has come far enough, or it wants none. One
// entry may record that a task runs and then stop it, so a task also counts if it was wanted
// `before`. It may also record that a task runs and then roll the dependency back, because another
// task has failed. The version that was current `before` then counts too.
bool has_run(const store::View& before, const store::View& view,
             const model::Dependency& dependency) {
  const store::Row<model::Service> service = view.service_by_name(dependency.service);
  if (!service) return false;
  const bool must_end = dependency.condition == model::Dependency::Condition::completed;
  bool has = slots_wanted(view, *view.spec_of(*service)) == 0;
  const store::Row<model::Service> earlier = before.service(service->id);
  const bool fell_back = earlier && earlier->spec_version != service->spec_version &&
                         model::is_automatic_rollback(*service);
  view.each_task_of_service(service->id, [&](const TaskRow& task) {
    const bool counts = is_current(view, *service, *task) ||
                        (fell_back && task->spec_version == earlier->spec_version);
    const bool runs = task->status.state == TaskState::running &&
                      (serves(task) || is_live(before.task(task->id)));
    has |= counts && (is_complete(task) || (!must_end && runs));
  });
  return has;
}

Status check_slots(const Decision& decision, const Slots& slots) {
  uint64_t filled = 0;
  std::map<model::NodeId, uint64_t> on_node;
  for (const auto& [name, tasks] : slots) {
    filled += std::ranges::any_of(tasks, &model::Task::wanted);
    if (std::ranges::count_if(tasks, is_live) > 2) {
      return broken("more than two tasks are wanted in the slot of " + short_name(*tasks[0]));
    }
    for (const TaskRow& task : tasks) {
      const uint64_t limit = limit_per_node(*decision.after.spec_of(*task));
      if (limit > 0 && serves(task) && ++on_node[task->node] > limit) {
        return broken("the node of " + short_name(*task) + " runs more replicas than its limit");
      }
    }
  }
  const uint64_t wanted = slots_wanted(decision.after, *decision.after.spec_of(decision.service));
  if (filled == wanted || decision.service.job) return {};
  return broken(std::to_string(filled) + " slots have a wanted task, not " +
                std::to_string(wanted));
}

// A node that is down can't report that a task has ended, and the managers wait only a minute for
// that report (docs/reference/semantics.md#restarts). In both cases the node waits for the port itself.
Status check_host_port(const Decision& decision, const TaskRow& task) {
  const auto has_port = [&](const TaskRow& one) {
    return !one->ended() && !decision.after.spec_of(*one)->task.host_ports.empty() &&
           (one->desired == TaskState::running || one->status.state >= TaskState::starting);
  };
  const TaskRow before = decision.before.task(task->id);
  const bool had_port = before && before->node && before->desired > TaskState::ready;
  if (had_port || !has_port(task) || !task->node || is_down(decision.after.node(task->node)))
    return {};
  const bool has_waited = before && before->start_at + std::chrono::minutes(1) <= decision.time;
  bool taken = false;
  decision.after.each_task_of_node(task->node, [&](const TaskRow& other) {
    if (has_waited && other->id == before->start_after && !other->wanted()) return;
    taken |= other->service == task->service && other->id != task->id && has_port(other);
  });
  if (!taken) return {};
  return broken(short_name(*task) + " is told to run where another task has its host port");
}

// Whether the update has just created a task here. Restarts and evictions don't wait for an update,
// so a task that replaces a task which ended or must leave its node doesn't count.
bool is_begun(const Decision& decision, model::Slot slot, const SlotTasks& tasks) {
  bool replaces = false;
  decision.before.each_task_of_slot(decision.service.id, slot, [&](const TaskRow& before) {
    const TaskRow task = decision.after.task(before->id);
    replaces |= before->wanted() && before->node &&
                (!task || task->ended() || !may_stay(decision.after, *task));
  });
  return !replaces && std::ranges::any_of(tasks, [&](const TaskRow& task) {
    return task->made_for.rollout && !decision.before.task(task->id);
  });
}

// Users may lower the parallelism at any time, so it counts only when a slot is begun or stopped.
Status check_parallelism(const Decision& decision, const Slots& slots) {
  const model::ServiceSpec& spec = *decision.after.spec_of(decision.service);
  const model::UpdateConfig config = config_in_force(decision.service, spec);
  const model::Nanoseconds deadline = spec.settings.progress_deadline;
  uint64_t changing = 0;  // slots whose new task hasn't run for the delay, and isn't overdue
  uint64_t down = 0;      // slots that gave up their old task for one that is about to run
  std::multiset<model::NodeId>
      taken;  // just now, by the task of a changing slot where nothing serves
  std::multiset<model::NodeId>
      freed;  // by the old task of a slot just begun, whose new one has no node
  bool begins = false;
  bool stops = false;
  for (const auto& slot : slots) {
    const SlotTasks& tasks = slot.second;
    const auto has = [&](const auto& test) { return std::ranges::any_of(tasks, test); };
    const auto is_old = [&](const TaskRow& task) {
      return task->desired != TaskState::remove &&
             !is_current(decision.after, decision.service, *task);
    };
    const bool old_serves = has([&](const TaskRow& task) { return is_old(task) && serves(task); });
    if (old_serves && is_begun(decision, slot.first, tasks)) {
      begins = true;
      if (has([](const TaskRow& task) { return is_live(task) && !task->node; }))
        freed.insert((*std::ranges::find_if(tasks, serves))->node);
    }
    changing += has([&](const TaskRow& task) {
      if (!is_live(task) || !task->made_for.rollout || is_old(task)) return false;
      if (serves(task)) return task->status.applied_at + config.delay > decision.time;
      if (task->meta.created_at + deadline <= decision.time) return false;
      const TaskRow before = decision.before.task(task->id);
      if (!old_serves && task->node && !(before && before->node)) taken.insert(task->node);
      return task->node || old_serves;
    });
    if (has(serves) || !has(is_old)) continue;
    stops |= has([&](const TaskRow& task) {
      return serves(decision.before.task(task->id)) && task->desired == TaskState::shutdown &&
             !task->ended() && may_stay(decision.after, *task);
    });
    down += has([&](const TaskRow& task) {
      return is_live(task) && !is_old(task) && task->status.state >= TaskState::ready &&
             task->start_at <= decision.time;
    });
  }
  // A task without a node lets another slot begin, and may then take the room that this one frees.
  for (const model::NodeId node : freed) changing -= !taken.extract(node).empty();
  const uint64_t most = std::max(begins ? changing : 0, stops ? down : 0);
  if (config.parallelism == 0 || most <= config.parallelism) return {};
  return broken(std::to_string(most) +
                (stops && most == down ? " slots are down" : " slots change") +
                " at once, with a parallelism of " + std::to_string(config.parallelism));
}

// Whether an update's task is still being prepared after its progress deadline. The time for which
// it waited for its slot's old task doesn't count.
bool missed_deadline(const Decision& decision, const SlotTasks& tasks, const TaskRow& task) {
  if (!decision.service.rollout || !task->made_for.rollout || !task->node ||
      task->desired != TaskState::running || task->status.state >= TaskState::ready)
    return false;
  model::WallTime since = std::max(task->meta.created_at, decision.service.rollout->started_at);
  for (const TaskRow& other : tasks) {
    if (other->ended()) since = std::max(since, other->status.applied_at);
  }
  return decision.time - since >=
         decision.after.spec_of(decision.service)->settings.progress_deadline;
}

// Whether nothing serves in the slot, and the update can't wait for it: its task has failed or has
// missed the progress deadline, so the failure action decides; or it has no node while a node is
// closed, and may need the room that the next swap frees.
bool is_left_behind(const Decision& decision, const SlotTasks& tasks) {
  bool closed = false;
  decision.after.each_node([&](const store::Row<model::Node>& node) {
    closed |= node->spec.availability != model::NodeAvailability::active || is_down(node) ||
              node->is_shutting_down();
  });
  return std::ranges::none_of(tasks, serves) &&
         std::ranges::any_of(tasks, [&](const TaskRow& task) {
           const bool retries =
               is_live(task) && !task->made_for.rollout && !decision.before.task(task->id);
           return retries || missed_deadline(decision, tasks, task) ||
                  (is_live(task) && !task->node && closed);
         });
}

model::Nanoseconds grace_of(const Decision& decision, const model::Task& task,
                            const model::Labels& labels) {
  const auto label = labels.find(std::string(model::kNodeLossGraceLabel));
  if (label != labels.end()) return model::parse_duration(label->second).value();
  const bool has_data = !decision.after.spec_of(task)->task.container.mounts.empty();
  if (!has_data && !decision.service.job) return {};
  return std::chrono::seconds(decision.after.node(task.node)->status.may_be_rebooting ? 600 : 30);
}

Status check_lost_node(const Decision& decision, const TaskRow& task, const SlotTasks& slot) {
  const store::Row<model::Node> node = decision.after.node(task->node);
  const auto other = [&](const auto& test) {
    return std::ranges::any_of(slot, [&](const TaskRow& one) { return one != task && test(one); });
  };
  const bool must_leave =
      is_drained(node) && !decision.after.spec_of(decision.service)->settings.stays_on_drain;
  if (is_live(task) && task->node && (!node || (must_leave && !other(is_live)))) {
    return broken(short_name(*task) + " stays on a node that is drained or removed");
  }
  if (!is_down(node) || is_drained(node)) return {};
  // A decision's time is read just before its requests run.
  const model::WallTime since = node->status.down_since;
  const auto is_in_grace = [&](const model::ServiceSpec& spec) {
    return std::max(decision.time, since) < since + grace_of(decision, *task, spec.labels);
  };
  const bool in_grace = is_in_grace(*decision.after.spec_of(decision.service));
  if (is_live(task) && !in_grace) {
    return broken(short_name(*task) + " is wanted on a node that is down, beyond its grace");
  }
  // An automatic rollback may bring back a longer grace later in the decision that evicted this task.
  // A user's rollback comes before the evictions, so its grace holds.
  const store::Row<model::Service> earlier = decision.before.service(decision.service.id);
  if (earlier && !model::is_rollback(*earlier) && model::is_rollback(decision.service) &&
      model::rollout_message(decision.service).starts_with("update rolled back due to failure") &&
      !is_in_grace(*decision.before.spec_of(*earlier)))
    return {};
  // After a stall, one decision may both interrupt the tasks of a node that shuts down and mark it down.
  if (task->status.interrupted && node->is_shutting_down() &&
      !is_down(decision.before.node(node->id)))
    return {};
  // Scaling down removes a task instead, and a start-first update stops it once its successor ran.
  const bool given_up = serves(decision.before.task(task->id)) && !task->ended() &&
                        task->desired == TaskState::shutdown;
  const bool succeeded = other([&](const TaskRow& one) {
    return is_complete(one) ||
           (is_live(decision.before.task(one->id)) && one->status.state >= TaskState::running);
  });
  if (given_up && in_grace && !succeeded && !may_lose_volume(*decision.after.spec_of(*task)))
    return broken(short_name(*task) + " lost its grace");
  return {};
}

bool shares(const store::View& view, const std::string& service_name, const std::string& volume) {
  const store::Row<model::Service> service = view.service_by_name(service_name);
  return service && model::shares_volumes(*view.spec_of(*service)) &&
         std::ranges::count(model::shareable_volumes(*view.spec_of(*service)), volume) > 0;
}

// The users' constraints each name one node, so two different ones exclude each other.
bool are_constrained_apart(const store::View& view, const model::Task& one,
                           const model::Task& other) {
  const auto constraints = [&](const model::Task& task) {
    const model::TaskSpec spec = view.spec_of(*view.service_by_name(task.service_name))->task;
    return spec.placement ? spec.placement->constraints : std::vector<std::string>();
  };
  return !constraints(one).empty() && !constraints(other).empty() &&
         constraints(one) != constraints(other);
}

// The nodes on which the replicas that pass `counts` share `volume` with `task`, or are about to.
std::set<model::NodeId> nodes_of_sharers(const store::View& view, const model::Task& task,
                                         const std::string& volume, const auto& counts) {
  std::set<model::NodeId> nodes;
  view.each_task([&](const TaskRow& other) {
    if (other->id == task.id || !other->wanted() || !shares(view, other->service_name, volume) ||
        are_constrained_apart(view, task, *other) || !counts(*other))
      return;
    if (const data::ClaimRow claim = view.get(model::claim_id(*other, volume)))
      nodes.insert(data::place_of(view, *claim).node);
    if (other->node && !other->ended()) nodes.insert(other->node);
  });
  return nodes;
}

// Whether replicas of the task's service, present or former, have data under this name on several nodes.
bool has_run_apart(const store::View& view, const model::Task& task, const std::string& volume) {
  std::set<model::NodeId> nodes;
  for (const data::ClaimRow& claim : view.tagged<model::VolumeClaim>(store::claim_tag(volume))) {
    if (claim->service == task.service_name) nodes.insert(data::place_of(view, *claim).node);
  }
  return nodes.size() > 1;
}

// With the label `share`, a task must be with all that share its volume. Without it, they may have run apart. A task
// then stays with its own data; or else joins its service's other replicas; or else joins any that have the volume.
bool is_with_its_volume(const Decision& decision, const model::Task& task,
                        const std::string& volume) {
  const store::View& view = decision.after;
  const std::set<model::NodeId> here = {task.node};
  const auto all = nodes_of_sharers(view, task, volume, [](const model::Task&) { return true; });
  if (model::insists_on_sharing(*view.spec_of(decision.service))) return all.empty() || all == here;
  if (const data::ClaimRow own = decision.before.get(model::claim_id(task, volume)))
    return data::place_of(view, *own).node == task.node;
  if (has_run_apart(view, task, volume)) return true;  // a further replica gets its own data
  const auto siblings = nodes_of_sharers(
      view, task, volume, [&](const model::Task& other) { return other.service == task.service; });
  return siblings.empty() ? all.empty() || all.contains(task.node) : siblings == here;
}

Status check_shared_volumes(const Decision& decision, const model::Task& task) {
  const store::View& view = decision.after;
  const TaskRow before = decision.before.task(task.id);
  if (!task.node || (before && before->node)) return {};
  for (const std::string& volume : model::shareable_volumes(*view.spec_of(task))) {
    if (!store::volume_named(view, volume) && shares(view, task.service_name, volume) &&
        !is_with_its_volume(decision, task, volume))
      return broken(short_name(task) + " is placed away from volume " + volume);
  }
  return {};
}

bool is_grouped(const store::View& view, model::ServiceId id) {
  const store::Row<model::Service> service = view.service(id);
  return service && view.spec_of(*service)->labels.contains("skep.group");
}

// The nodes of the tasks that pass `counts`, in the one placement group that the users make.
std::set<model::NodeId> nodes_of_group(const store::View& view, const auto& counts) {
  std::set<model::NodeId> nodes;
  view.each_task([&](const TaskRow& task) {
    if (task->node && !task->ended() && is_grouped(view, task->service) && counts(*task))
      nodes.insert(task->node);
  });
  return nodes;
}

Status check_placement_group(const Decision& decision, const TaskRow& task) {
  const store::View& view = decision.after;
  const TaskRow before = decision.before.task(task->id);
  if (!task->node || !is_live(task) || (before && before->node) || !is_grouped(view, task->service))
    return {};
  // A rollback may bring the service into the group later in the decision that placed this task.
  // The task then has the earlier spec, unless it restarts a failed one: the rollback adopts those.
  const auto has_just_failed = [&](const TaskRow& was) {
    const TaskRow is = view.task(was->id);  // without history, a task that fails is deleted at once
    return is_live(was) && (!is || is->status.state == TaskState::failed ||
                            is->status.state == TaskState::rejected);
  };
  const bool is_adopted =
      task->made_for.rollout && model::is_automatic_rollback(decision.service) &&
      std::ranges::any_of(decision.before.tasks_of_slot(task->service, task->slot),
                          has_just_failed);
  if (!is_grouped(decision.before, task->service) && model::is_rollback(decision.service) &&
      (is_adopted || !view.spec_of(*task)->labels.contains("skep.group")))
    return {};
  const auto has_data = [&](const model::Service& one) {
    return is_grouped(view, one.id) && has_local_volume(*view.spec_of(one));
  };
  if (view.first<model::Service>(has_data)) return {};
  const auto is_other = [&](const model::Task& one) { return one.id != task->id; };
  const auto stays = [&](const model::Task& one) {
    return is_other(one) && one.wanted() && may_stay(view, one);
  };
  if (nodes_of_group(view, stays).empty() || nodes_of_group(view, is_other).contains(task->node))
    return {};
  return broken(short_name(*task) + " is placed away from its placement group");
}

// Whether the service's placement group is on several nodes. Its tasks are then moved, whatever its
// settings for updates are.
bool is_being_gathered(const Decision& decision) {
  return is_grouped(decision.after, decision.service.id) &&
         nodes_of_group(decision.after, [](const model::Task&) { return true; }).size() > 1;
}

}  // namespace

bool is_down(const store::Row<model::Node>& node) {
  return node && node->status.state == model::NodeState::down;
}

model::UpdateConfig config_in_force(const model::Service& service, const model::ServiceSpec& spec) {
  return (model::is_rollback(service) ? spec.rollback : spec.update)
      .value_or(model::UpdateConfig{});
}

Status ServiceChecks::check(const Decision& decision) {
  Slots slots = slots_of(decision.after, decision.service.id);
  SKEP_TRY(check_rollout(decision, slots));
  for (const auto& [name, tasks] : slots) {
    for (const TaskRow& task : tasks) {
      SKEP_TRY(check_lost_node(decision, task, tasks));
      SKEP_TRY(check_host_port(decision, task));
      SKEP_TRY(check_shared_volumes(decision, *task));
      SKEP_TRY(check_placement_group(decision, task));
    }
  }
  if (decision.service.is_scheduled()) return check_schedule(decision, slots);
  if (decision.service.job) SKEP_TRY(check_job(decision, slots));
  std::erase_if(slots, [&](const auto& slot) {
    return !is_open(decision.after, *decision.after.spec_of(decision.service), slot.first);
  });
  SKEP_TRY(check_slots(decision, slots));
  if (decision.service.job || may_lose_volume(*decision.after.spec_of(decision.service))) return {};
  if (is_being_gathered(decision)) {
    floor_.reset();
    return {};
  }
  SKEP_TRY(check_parallelism(decision, slots));
  return check_floor(decision, slots);
}

Status ServiceChecks::check_rollout(const Decision& decision, const Slots& slots) {
  const model::ServiceSpec& spec = *decision.after.spec_of(decision.service);
  const model::Rollout status = decision.service.rollout.value_or(model::Rollout());
  const std::vector<model::Dependency>& dependencies = spec.settings.dependencies;
  if (dependencies.empty() || model::is_rollback(decision.service) ||
      has_run(decision.before, decision.before, dependencies[0]) ||
      has_run(decision.before, decision.after, dependencies[0]))
    released_.insert(spec.task.container.image);
  uint64_t current = 0;
  for (const auto& [name, tasks] : slots) {
    for (const TaskRow& task : tasks) {
      if (!is_live(task)) continue;
      const model::ContainerSpec& container = decision.after.spec_of(*task)->task.container;
      if (task->node && !dependencies.empty() && !released_.contains(container.image))
        return broken(short_name(*task) + " didn't wait for its dependency");
      if (task->stops_for.rebalance && !container.mounts.empty())
        return broken(short_name(*task) + " is moved away from its data");
      current += container.image == spec.task.container.image;
    }
  }
  if (status.canary == 0 || current <= status.canary) return {};
  return broken(std::to_string(current) + " canaries, not " + std::to_string(status.canary));
}

Status ServiceChecks::check_job(const Decision& decision, const Slots& slots) {
  const uint64_t run = decision.service.job->iteration;
  uint64_t active = 0;
  for (const auto& [name, tasks] : slots) {
    if (std::ranges::any_of(tasks, is_complete)) completed_.emplace(run, name);
    if (std::ranges::none_of(tasks, is_live)) continue;
    ++active;
    if (completed_.contains({run, name})) {
      return broken("the slot of " + short_name(*tasks[0]) + " has completed, and runs again");
    }
  }
  const auto* job =
      std::get_if<model::ReplicatedJob>(&decision.after.spec_of(decision.service)->mode);
  if (!job || job->max_concurrent == 0 || active <= job->max_concurrent) return {};
  return broken(std::to_string(active) + " slots of the job run at once");
}

Status ServiceChecks::check_schedule(const Decision& decision, const Slots& slots) {
  const auto minute = [](model::WallTime time) -> int64_t {
    return (time - model::WallTime()) / std::chrono::minutes(1);
  };
  const model::JobStatus& job = *decision.service.job;
  const store::Row<model::Service> before = decision.before.service(decision.service.id);
  if (!before || minute_began_ - decision.time > std::chrono::hours(3))
    abandoned_minutes_.insert(minute(std::exchange(minute_began_, decision.time)));
  const bool is_new = minute(decision.time) > minute(minute_began_);
  if (is_new) minute_began_ = decision.time;
  const uint64_t started = job.runs - (before ? before->job->runs : 0);
  if (started > (is_new ? 1u : 0u)) return broken("a scheduled time starts a second run");
  if (is_new && started == 0 && before->job->idle &&
      !abandoned_minutes_.contains(minute(decision.time)))
    return broken("a scheduled time starts no run");
  for (const auto& [name, tasks] : slots) {
    for (const TaskRow& task : tasks) {
      if (is_live(task) && (job.idle || task->spec_version < job.iteration))
        return broken(short_name(*task) + " is wanted outside its run");
    }
  }
  return {};
}

Status ServiceChecks::check_floor(const Decision& decision, const Slots& slots) {
  const model::ServiceSpec& spec = *decision.after.spec_of(decision.service);
  std::set<model::Slot> filled;
  uint64_t serving = 0;
  uint64_t live = 0;
  for (const auto& [name, tasks] : slots) {
    if (std::ranges::any_of(tasks, &model::Task::wanted)) filled.insert(name);
    serving += std::ranges::any_of(tasks, serves);
    if (is_left_behind(decision, tasks)) floor_.reset();
    live += static_cast<uint64_t>(std::ranges::count_if(tasks, is_live));
  }
  const uint64_t replicas = filled.size();
  decision.before.each_task_of_service(decision.service.id, [&](const TaskRow& before) {
    const TaskRow task = decision.after.task(before->id);
    // Without history, a task that fails is deleted at once.
    const bool died =
        task ? task->status.state == TaskState::failed : before->wanted() && before->node;
    // A node that shuts down stops its tasks even if it can't tell the managers first.
    const bool was_stopped = serves(before) && task && task->status.interrupted && task->ended();
    if (!before->ended() && (died || was_stopped || !may_stay(decision.after, *before)))
      floor_.reset();
  });
  if (floor_ && floor_->slots != filled) floor_.reset();
  if (serving == replicas && live == replicas) floor_ = Floor{filled, 0};
  if (!floor_) return {};
  // With a local volume, or without room for two tasks, start-first becomes stop-first.
  const model::UpdateConfig config = config_in_force(decision.service, spec);
  if (config.order == model::UpdateOrder::stop_first || limit_per_node(spec) > 0 ||
      has_local_volume(spec)) {
    floor_->may_miss =
        std::max(floor_->may_miss, config.parallelism == 0 ? replicas : config.parallelism);
  }
  if (serving + floor_->may_miss >= replicas) return {};
  return broken("only " + std::to_string(serving) + " replicas serve; the floor is " +
                std::to_string(replicas - floor_->may_miss));
}

Status check_at_rest(const store::View& view, const model::Service& service) {
  if (service.is_scheduled())
    return service.job->idle ? Status() : Status(broken("its run doesn't end"));
  const std::optional<model::Rollout>& status = service.rollout;
  if (status && !status->completed_at)
    return broken("it stays at: " + model::rollout_message(service));
  if (is_uneven(view, service)) return broken("it stays uneven");
  const auto has_no_data = [&](const model::Task& task) {
    return !has_local_volume(*view.spec_of(task));
  };
  if (nodes_of_group(view, has_no_data).size() > 1)
    return broken("the placement group stays apart");
  const auto good = [&](const TaskRow& task) {
    return is_current(view, service, *task) && (service.job ? is_complete(task) : serves(task));
  };
  uint64_t done = 0;
  for (const auto& [name, tasks] : slots_of(view, service.id)) {
    const bool is_good = std::ranges::any_of(tasks, good);
    done += is_good;
    if (std::ranges::count(tasks, false, &model::Task::ended) != (is_good && !service.job)) {
      return broken("the slot of " + short_name(*tasks[0]) + " has a task that is not the one");
    }
  }
  const uint64_t wanted = slots_wanted(view, *view.spec_of(service));
  if (done == wanted) return {};
  return broken(std::to_string(done) + " slots are done, not " + std::to_string(wanted));
}

}  // namespace skep::sim::cluster
