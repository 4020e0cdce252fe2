// skep_sim_updates simulates rolling updates with faults, on virtual time.
//
//   skep_sim_updates SEED [--trace]          one run
//   skep_sim_updates [--seeds N] [--from BASE]
//
// A run has one service on a few nodes. Users change it; nodes die, return and drain; tasks fail or
// are slow; leaders are replaced, sometimes losing an uncommitted decision. A calm run has no
// failures and checks that enough replicas always serve. Every run checks the parallelism limit,
// the per-node replica limit, and that no slot has more than two tasks. Finally the faults stop,
// and every task must converge to the last requested spec.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cstdio>
#include <optional>
#include <set>
#include <string>

#include "tests/sim/random.hpp"
#include "tests/sim/seeds.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::sim {
namespace {

using model::Task;
using model::TaskState;
using namespace std::chrono_literals;

constexpr int kStepsMax = 400;
constexpr auto kSettleMax = 12h;  // the longest delay times the most slots, and the deadlines

uint64_t replicas_of(const model::ServiceSpec& spec) {
  return std::get<model::Replicated>(spec.mode).replicas;
}

// In half of the runs a batch is so short that these few slots take several, with events in
// between.
test::World draw_world(Random& random) {
  const size_t nodes = random.between(1, 5);
  if (random.per_mille(500)) return test::World(nodes);
  return test::World(nodes, random.between(2, 24));
}

class Run {
 public:
  Run(uint64_t seed, bool trace)
      : random_(seed), trace_(trace), calm_(random_.per_mille(300)), world_(draw_world(random_)) {
    model::ServiceSpec spec = test::World::spec("web", random_.between(1, 8));
    spec.update.emplace();
    spec.rollback.emplace();
    draw_config(*spec.update);
    draw_config(*spec.rollback);
    if (!calm_ && random_.per_mille(300)) {
      // Enough room for all replicas, sometimes with none to spare.
      const uint64_t full = (replicas_of(spec) + world_.nodes() - 1) / world_.nodes();
      spec.task.placement.emplace().max_replicas_per_node = full + random_.below(2);
    }
    if (random_.per_mille(400))
      spec.task.container.mounts = {{model::MountType::volume, "data", "/d"}};
    service_ = world_.create(spec);
  }

  // Returns the failure, if any.
  std::optional<std::string> run() {
    settle();
    for (int step = 0; step < kStepsMax && !failure_; ++step) {
      random_.per_mille(calm_ ? 20 : 60) ? disturb() : work();
      check();
    }
    if (!failure_) finish_and_converge();
    return failure_;
  }

 private:
  void draw_config(model::UpdateConfig& config) {
    constexpr model::Nanoseconds kDelays[] = {0s, 0s, 3s, 90s};
    config.parallelism = random_.below(4);
    config.delay = kDelays[random_.below(4)];
    config.monitor = random_.per_mille(500) ? 5s : 1s;
    config.order =
        random_.per_mille(500) ? model::UpdateOrder::start_first : model::UpdateOrder::stop_first;
    config.failure_action = static_cast<model::UpdateFailureAction>(random_.below(3));
    config.max_failure_ratio = random_.per_mille(700) ? 0 : 0.5;
  }

  void say(const std::string& what) {
    if (trace_)
      std::printf("%8.1f s  %s\n", static_cast<double>(world_.now().unix_ns) / 1e9, what.c_str());
  }

  store::Row<model::Service> service() const { return world_.store().service(service_); }
  store::Row<model::ServiceSpec> spec() const { return world_.store().spec_of(*service()); }

  model::UpdateConfig config() const {
    const auto& status = service()->rollout;
    const bool back = model::is_rollback(*service()) && !status->completed_at;
    return *(back ? spec()->rollback : spec()->update);
  }

  // Advances one task by a step, or advances time.
  void work() {
    std::vector<store::Row<Task>> tasks;
    for (const auto& task : world_.tasks(service_)) {
      const auto node = world_.store().node(task->node);
      if (node && node->status.state == model::NodeState::ready && !task->ended()) {
        tasks.push_back(task);
      }
    }
    if (tasks.empty() || random_.per_mille(300)) {
      return world_.pass(std::chrono::milliseconds(random_.between(1, 4000)));
    }
    const Task task = *tasks[random_.below(tasks.size())];
    const std::optional<TaskState> next = next_state(task);
    if (!next) return world_.pass(std::chrono::milliseconds(random_.between(1, 500)));
    say("slot " + task.slot.str() + " v" + std::to_string(task.spec_version) + ": " +
        std::string(model::task_state_name(task.status.state)) + " -> " +
        std::string(model::task_state_name(*next)));
    if (*next == TaskState::failed || *next == TaskState::complete)
      ran_on_[task.slot].insert(task.node);
    world_.report(task, *next);
  }

  std::optional<TaskState> next_state(const Task& task) {
    if (task.desired > TaskState::running) return TaskState::shutdown;
    const bool fails = !calm_ && random_.per_mille(bad_image(task) ? 400 : 10);
    const TaskState state = task.status.state;
    if (state < TaskState::preparing) return TaskState::preparing;
    if (state < TaskState::ready) return fails ? TaskState::rejected : TaskState::ready;
    if (state == TaskState::ready && task.desired == TaskState::ready) return std::nullopt;
    if (fails) return random_.per_mille(200) ? TaskState::complete : TaskState::failed;
    if (state < TaskState::running) return TaskState::running;
    return std::nullopt;
  }

  bool bad_image(const Task& task) const {
    return world_.store().spec_of(task)->task.container.image.ends_with("bad");
  }

  void disturb() {
    const uint64_t kind = random_.below(calm_ ? 3 : 7);
    const size_t node = random_.below(world_.nodes());
    if (kind == 0) return change_service();
    if (kind == 1) {
      say("another leader");
      return world_.forget_and_replan();
    }
    if (kind == 2) {
      say("a leader decides in vain");
      return world_.plan_without_commit();
    }
    const auto row = world_.store().node(world_.node(node));
    const std::string name = "node " + std::to_string(node + 1);
    if (kind <= 4) {
      const bool down = row->status.state == model::NodeState::down;
      say(name + (down ? " is back" : " dies"));
      return down ? world_.regain(node) : world_.lose(node);
    }
    const bool active = row->spec.availability == model::NodeAvailability::active;
    say(name + (active ? " is drained" : " is active"));
    (void)world_.set_availability(
        node, active ? model::NodeAvailability::drain : model::NodeAvailability::active);
  }

  void change_service() {
    const Status done = world_.ask([&](store::Draft& draft) -> Status {
      const auto row = draft.service(service_);
      if (!calm_ && random_.per_mille(200) && row->previous_spec_version != 0) {
        say("rollback");
        return requests::rollback_service(draft, service_, row->meta.version);
      }
      model::ServiceSpec next = *draft.spec_of(*row);
      if (calm_ || random_.per_mille(700)) next.task.container.image = image();
      if (!calm_ && random_.per_mille(300)) next.mode = model::Replicated{random_.between(1, 8)};
      if (!calm_ && random_.per_mille(200)) draw_config(*next.update);
      say("update to " + next.task.container.image + ", " + std::to_string(replicas_of(next)));
      return requests::update_service(draft, service_, row->meta.version, next);
    });
    SKEP_ASSERT(done.has_value(), "the simulated user asks for what is allowed");
  }

  std::string image() {
    return "image" + std::to_string(++images_) + (!calm_ && random_.per_mille(300) ? "bad" : "");
  }

  size_t serving() const { return world_.running(service_); }

  void check() {
    std::set<model::Slot> changing;  // slots whose new task doesn't run yet
    std::set<model::Slot> prepared;  // ... but is ready to
    std::map<model::Slot, size_t> wanted;
    std::map<model::Slot, size_t> made;  // by updates to the current image
    std::set<model::Slot> begun;
    std::set<model::Slot> draining;
    for (const auto& task : world_.tasks(service_)) {
      TaskState& desired = desired_[task->id];
      if (task->desired < desired) {
        return fail_with("a task of slot " + task->slot.str() + " is wanted again");
      }
      // A node that is down hears nothing.
      const auto node = world_.store().node(task->node);
      if (node && node->status.state != model::NodeState::down) desired = task->desired;
      const bool is_new = seen_.insert(task->id).second;
      const bool fresh = task->made_for.rollout && task->spec_version == service()->spec_version;
      const bool same_image =
          world_.store().spec_of(*task)->task.container.image == spec()->task.container.image;
      if (task->made_for.rollout && same_image) ++made[task->slot];
      if (task->desired > TaskState::running || task->ended()) continue;
      ++wanted[task->slot];
      if (fresh && task->status.state < TaskState::running) changing.insert(task->slot);
      if (fresh && task->status.state == TaskState::ready) prepared.insert(task->slot);
      if (fresh && is_new) begun.insert(task->slot);
      if (node && node->spec.availability == model::NodeAvailability::drain)
        draining.insert(task->slot);
    }
    // A slot without an old task has nothing to lose, and may wait a long time for a node.
    std::erase_if(changing,
                  [&](model::Slot slot) { return wanted[slot] < 2 && !prepared.contains(slot); });
    // The update began only the slots that still have their old task. These are restarts instead:
    // an empty slot, one that lost its node, and one begun by a failed update to the same spec.
    std::erase_if(begun, [&](model::Slot slot) { return wanted[slot] < 2 || made[slot] > 1; });
    // A drain replaces all its tasks at once, and an update that begins in steps adopts those.
    for (const model::Slot slot : draining) begun.erase(slot);
    check_hand_overs();
    check_limit_per_node();
    check_lost_nodes();
    check_volumes();
    const model::UpdateConfig config = this->config();
    // Users may lower the parallelism mid-update, so check only when a slot begins.
    if (!begun.empty() && config.parallelism > 0 && changing.size() > config.parallelism) {
      return fail_with(std::to_string(changing.size()) + " slots change at once, allowed are " +
                       std::to_string(config.parallelism));
    }
    for (const auto& [slot, count] : wanted) {
      if (count > 2) return fail_with("slot " + slot.str() + " has more than two tasks");
    }
    if (!calm_ || config.parallelism == 0) return;
    const size_t replicas = replicas_of(*spec());
    // A service that writes to a local volume is always updated stop-first.
    const bool has_volume = !spec()->task.container.mounts.empty();
    const size_t floor = config.order == model::UpdateOrder::start_first && !has_volume
                             ? replicas
                             : replicas - std::min<size_t>(replicas, config.parallelism);
    if (serving() < floor) {
      fail_with("only " + std::to_string(serving()) + " replicas serve, the floor is " +
                std::to_string(floor));
    }
  }

  // However many replacements are prepared, the parallelism limits how many serving tasks are
  // stopped at once.
  void check_hand_overs() {
    const uint64_t at_once = config().parallelism;
    std::set<model::Slot> serve;
    std::set<model::Slot> had_old;
    std::set<model::Slot> next_comes;
    std::set<model::Slot> stopped;  // just now, by the update
    for (const auto& task : world_.tasks(service_)) {
      const bool old =
          world_.store().spec_of(*task)->task.container.image != spec()->task.container.image;
      const bool runs = task->status.state == TaskState::running;
      if (runs && task->desired == TaskState::running) {
        serve.insert(task->slot);
        served_.insert(task->id);
      } else if (served_.erase(task->id) != 0) {
        const auto node = world_.store().node(task->node);
        if (old && runs && task->desired == TaskState::shutdown &&
            node->status.state == model::NodeState::ready &&
            node->spec.availability == model::NodeAvailability::active) {
          stopped.insert(task->slot);
        }
      }
      if (old && task->desired != TaskState::remove) had_old.insert(task->slot);
      if (!old && task->desired <= TaskState::running && task->start_at <= world_.now() &&
          task->status.state >= TaskState::ready && task->status.state < TaskState::running) {
        next_comes.insert(task->slot);
      }
    }
    std::erase_if(stopped, [&](model::Slot slot) { return serve.contains(slot); });
    if (stopped.empty() || at_once == 0) return;
    const auto without =
        static_cast<uint64_t>(std::ranges::count_if(next_comes, [&](model::Slot slot) {
          return had_old.contains(slot) && !serve.contains(slot);
        }));
    if (without > at_once) {
      fail_with(std::to_string(without) + " slots wait for their next task at once, allowed are " +
                std::to_string(at_once));
    }
  }

  // Only a task with data is wanted on a node that is down, and only during its grace. A task on a
  // drained node is wanted only beside its replacement.
  void check_lost_nodes() {
    if (world_.unfinished()) return;
    const std::vector<store::Row<Task>> tasks = world_.tasks(service_);
    for (const auto& task : tasks) {
      const auto node = world_.store().node(task->node);
      if (!node || !task->wanted() || task->ended()) continue;
      const model::Nanoseconds grace = spec()->task.container.mounts.empty() ? 0s : 30s;
      if (node->status.down_since && node->status.down_since + grace <= world_.now()) {
        return fail_with("a task is wanted on a node that is down");
      }
      const auto replaces = [&](const store::Row<Task>& other) {
        return other->slot == task->slot && other->id != task->id && other->wanted();
      };
      if (node->spec.availability == model::NodeAvailability::drain &&
          std::ranges::none_of(tasks, replaces)) {
        return fail_with("a task stays on a drained node");
      }
    }
    std::set<model::Slot> slots;
    for (const auto& task : tasks) {
      if (task->wanted()) slots.insert(task->slot);
    }
    if (slots.size() != replicas_of(*spec()))
      fail_with("the slots with a wanted task are not the replicas");
  }

  // A slot leaves the node where it last ran only after a fault, and never if it is the only one.
  void check_volumes() {
    if (spec()->task.container.mounts.empty()) return;
    // One decision may place a task, and then roll back to another number of replicas.
    const bool is_alone = replicas_of(*spec()) == 1;
    const bool stays = (std::exchange(was_alone_, is_alone) && is_alone) || calm_;
    std::map<model::Slot, std::set<model::NodeId>> running;
    for (const auto& task : world_.tasks(service_)) {
      if (task->desired == TaskState::running && task->status.state == TaskState::running)
        running[task->slot].insert(task->node);
    }
    for (const auto& task : world_.tasks(service_)) {
      if (!task->node || !placed_.insert(task->id).second) continue;
      // One decision may hear that a moved task runs, and place its successor beside it.
      if (running.contains(task->slot) && running.at(task->slot).contains(task->node)) continue;
      const std::set<model::NodeId>& last = ran_on_[task->slot];
      if (!last.empty() && !last.contains(task->node) && stays)
        return fail_with("slot " + task->slot.str() + " has left its volume");
    }
    for (const auto& [slot, nodes] : running) ran_on_[slot] = nodes;
  }

  void check_limit_per_node() {
    const auto& placement = spec()->task.placement;
    if (!placement) return;
    std::map<model::NodeId, uint64_t> on_node;
    for (const auto& task : world_.tasks(service_)) {
      if (task->desired != TaskState::running || task->status.state != TaskState::running) continue;
      if (++on_node[task->node] > placement->max_replicas_per_node) {
        return fail_with("more replicas on a node than its limit");
      }
    }
  }

  void fail_with(const std::string& what) {
    if (!failure_) failure_ = what + ": " + state();
  }

  // Runs the agents until nothing changes.
  void settle() {
    uint64_t entries = 0;
    do {
      entries = world_.entries();
      world_.finish();
      world_.agents_obey();
    } while (world_.entries() != entries);
  }

  void finish_and_converge() {
    for (size_t i = 0; i < world_.nodes(); ++i) {
      world_.regain(i);
      (void)world_.set_availability(i, model::NodeAvailability::active);
    }
    const std::string last = "last";
    const Status asked = world_.ask([&](store::Draft& draft) {
      const auto row = draft.service(service_);
      model::ServiceSpec next = *draft.spec_of(*row);
      next.task.container.image = last;
      next.task.placement.reset();  // by now there may be more replicas than fit
      return requests::update_service(draft, service_, row->meta.version, next);
    });
    SKEP_ASSERT(asked.has_value(), "the last update is allowed");
    say("the trouble ends; update to " + last);
    const model::WallTime end = world_.now() + kSettleMax;
    while (!done(last) && world_.now() < end) {
      settle();
      world_.pass(1s);
    }
    if (!done(last)) fail_with("the last update never ends");
  }

  bool done(const std::string& image) const {
    const auto& status = service()->rollout;
    if (!status || model::update_state_name(*status) != "completed") return false;
    size_t right = 0;
    for (const auto& task : world_.tasks(service_)) {
      if (task->ended() && task->desired > TaskState::running) continue;
      right += task->status.state == TaskState::running && task->desired == TaskState::running &&
               world_.store().spec_of(*task)->task.container.image == image;
    }
    return right == replicas_of(*spec()) && serving() == right;
  }

  std::string state() const {
    const auto& status = service()->rollout;
    std::string text = status ? model::rollout_message(*service()) : "no status";
    for (const auto& task : world_.tasks(service_)) {
      if (task->ended() && !trace_) continue;
      text += "; " + task->slot.str() + " v" + std::to_string(task->spec_version) + " " +
              std::string(model::task_state_name(task->status.state)) + "/" +
              std::string(model::task_state_name(task->desired)) +
              (task->made_for.rollout ? " by update " : " ") + task->status.error();
    }
    return text;
  }

  Random random_;
  bool trace_;
  bool calm_;
  test::World world_;
  model::ServiceId service_;
  std::set<model::TaskId> seen_;
  std::set<model::TaskId> served_;
  std::map<model::TaskId, TaskState> desired_;
  uint64_t images_ = 0;
  bool was_alone_ = false;
  std::set<model::TaskId> placed_;
  std::map<model::Slot, std::set<model::NodeId>> ran_on_;
  std::optional<std::string> failure_;
};

std::optional<std::string> run_update(uint64_t seed, bool traces, Counts& counts) {
  ++counts["updates have ended well"];
  return Run(seed, traces).run();
}

}  // namespace
}  // namespace skep::sim

int main(int argc, char** argv) {
  return skep::sim::run_each_seed("skep_sim_updates", &skep::sim::run_update, argc, argv);
}
