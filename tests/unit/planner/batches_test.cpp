// Random events meet services of every mode while the planner, in very short batches, is still
// busy.
//
// The modules keep summaries and wake only for what has changed. A new leader reads everything. So
// if it finds work after the last leader has finished, a summary was stale or a wake-up was missed.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <sstream>

#include "core/requests/rollout_requests.hpp"
#include "core/rules/modes.hpp"
#include "core/store/volumes.hpp"
#include "tests/sim/random.hpp"
#include "tests/unit/planner/world.hpp"
#include "tests/unit/runner.hpp"

namespace skep::test {
namespace {

using namespace std::chrono_literals;
using model::TaskState;

class RandomEvents {
 public:
  explicit RandomEvents(uint64_t seed)
      : random_(seed), world_(3, seed % 4 == 0 ? planner::kBatchReads : random_.between(2, 30)) {
    REQUIRE(world_.add_network("net"));
  }

  void run() {
    for (int step = 0; step < 300; ++step) {
      const uint64_t kind = random_.below(100);
      if (kind < 10) {
        world_.ask([this](store::Draft& draft) { return change_service(draft).has_value(); });
      } else if (kind < 17) {
        change_node(random_.below(world_.nodes()));
      } else if (kind < 30) {
        world_.pass(std::chrono::seconds(random_.below(20)));
      } else if (kind < 31) {
        world_.plan_without_commit();
      } else if (kind < 36) {
        compare_with_new_leader();
      } else {
        world_.ask([this](store::Draft& draft) { report_some(draft); });
      }
    }
    check_updates_end();
  }

 private:
  void draw_spec(model::ServiceSpec& spec) {
    const auto sometimes = [this] { return random_.per_mille(200); };
    if (auto* mode = std::get_if<model::Replicated>(&spec.mode); mode && sometimes())
      mode->replicas = random_.below(8);
    spec.task.force_update += random_.below(2);
    if (sometimes()) spec.task.reservations.emplace().nano_cpus = 1'500'000'000;
    if (sometimes()) spec.task.placement.emplace().constraints = {"node.labels.zone!=1"};
    if (sometimes())
      spec.task.placement.emplace().max_replicas_per_node =
          spec.mode.index() == 0 ? random_.below(3) : 0;
    if (sometimes()) spec.task.networks = {{"net"}};
    if (sometimes()) spec.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
    if (sometimes()) spec.task.container.env = {"WEIGHT=" + std::string(100'000, 'x')};
    // A new leader may revive a service's slot that has given up, if its history has several specs.
    if (model::is_job(spec.mode) && sometimes()) {
      spec.task.restart = {.condition = static_cast<model::RestartCondition>(random_.below(3)),
                           .max_attempts = random_.below(3)};
    }
    spec.labels.clear();
    if (sometimes())
      spec.labels["skep.depends-on"] = name() + (sometimes() ? ":completed" : ":healthy");
    if (model::is_job(spec.mode)) return;
    spec.update = {.parallelism = random_.below(3)};
    spec.update->order = static_cast<model::UpdateOrder>(random_.below(2));
    spec.update->failure_action = static_cast<model::UpdateFailureAction>(random_.below(3));
  }

  std::string name() { return "s" + std::to_string(random_.below(3)); }

  // Some of these requests are refused, as a user's are.
  Status change_service(store::Draft& draft) {
    model::ServiceSpec spec = World::spec(name(), 5);
    const store::Row<model::Service> row = draft.service_by_name(spec.name);
    const model::Mode modes[] = {spec.mode, spec.mode, model::Global{}, model::GlobalJob{},
                                 model::ReplicatedJob{2, 5}};
    spec.mode = modes[random_.below(5)];
    if (row) spec = *draft.spec_of(*row);
    draw_spec(spec);
    const auto no_value = [](auto) {};
    if (!row) return requests::create_service(draft, spec, world_.ids()).map(no_value);
    const uint64_t kind = random_.below(9);
    if (kind == 0) return requests::remove_service(draft, row->id);
    if (kind == 1) return requests::rollback_service(draft, row->id, row->meta.version);
    if (kind == 2) return requests::begin_canary(draft, row->id, row->meta.version, spec, 2);
    if (kind == 3) return requests::promote_canary(draft, row->id);
    if (kind == 4) return requests::rebalance_service(draft, row->id, world_.now()).map(no_value);
    return requests::update_service(draft, row->id, row->meta.version, spec);
  }

  void change_node(size_t index) {
    const store::Row<model::Node> node = world_.store().node(world_.node(index));
    if (!node) return;
    if (node->status.state == model::NodeState::down) return world_.regain(index);
    const uint64_t kind = random_.below(10);
    if (kind < 3) return world_.lose(index);
    if (kind == 3 && index > 0) {
      REQUIRE(world_.ask(requests::remove_node, node->id, /*force=*/true, world_.now()));
      return world_.join();
    }
    world_.edit(node->id, [&](model::Node& row) {
      row.spec.labels["zone"] = std::to_string(random_.below(3));
      row.spec.availability = kind < 8   ? model::NodeAvailability::active
                              : kind < 9 ? model::NodeAvailability::pause
                                         : model::NodeAvailability::drain;
    });
  }

  void report_some(store::Draft& draft) {
    world_.store().each_task([&](const store::Row<model::Task>& task) {
      if (task->ended() || store::is_silent(draft, task->node) || random_.per_mille(700)) return;
      TaskState state = std::min(task->desired, TaskState::shutdown);
      const bool is_job = model::is_job(draft.spec_of(*task)->mode);
      if (state == TaskState::running && random_.per_mille(is_job ? 300 : 5))
        state = TaskState::complete;
      if (random_.per_mille(20)) state = TaskState::failed;
      if (state > task->status.state)
        requests::report_status(draft, task->node, {{task->id, {state}}}, world_.now());
    });
  }

  // The rows as text, without the reasons of pending tasks, which may be out of date. And without
  // the state of an update: a new leader doesn't wait out the monitoring of a slot that has closed
  // since.
  std::string rows() const {
    std::ostringstream out;
    world_.store().each_service([&](const store::Row<model::Service>& service) {
      out << service->name << ": " << (service->wait ? model::wait_message(*service->wait) : "")
          << "\n";
    });
    world_.store().each_task([&](const store::Row<model::Task>& task) {
      out << task->service_name << "." << task->slot.number << " v" << task->spec_version << " on "
          << task->node.bits.low << " " << model::task_state_name(task->status.state) << "/"
          << model::task_state_name(task->desired) << "\n";
    });
    return out.str();
  }

  void finish() {
    for (int batch = 0; world_.unfinished(); ++batch) {
      if (batch > 1000) FAIL("the planner never finishes:\n" << rows());
      world_.pass(0s);
    }
  }

  void compare_with_new_leader() {
    finish();
    const std::string before = rows();
    world_.forget_and_replan();
    finish();
    REQUIRE(rows() == before);
  }

  void check_updates_end() {
    for (int round = 0; round < 40; ++round) {
      world_.agents_obey();
      world_.pass(1h);
      finish();
    }
    INFO(rows());
    world_.store().each_service([&](const store::Row<model::Service>& service) {
      if (!service->rollout || model::keeps_old_version(*service)) return;
      REQUIRE(model::update_state_name(*service->rollout) != "updating");
      REQUIRE(model::update_state_name(*service->rollout) != "rollback_started");
    });
  }

  sim::Random random_;
  World world_;
};

TEST_CASE(
    "an update to a larger task goes on when another service has made room for the difference") {
  World world(1);
  model::ServiceSpec spec = World::spec("other", 1);
  spec.task.reservations.emplace().nano_cpus = 2'000'000'000;  // half of the node
  const model::ServiceId other = world.create(spec);
  spec.name = "web";
  const model::ServiceId web = world.create(spec);
  world.settle();
  spec.task.reservations->nano_cpus = 3'000'000'000;
  REQUIRE(world.update(web, spec));
  REQUIRE(world.remove(other));
  world.settle();
  CHECK(model::update_state_name(*world.store().service(web)->rollout) == "completed");
}

TEST_CASE("whatever happens between short batches, a new leader finds nothing left to do") {
  const uint64_t seed = GENERATE(range(0u, skep::test::repeats(100)));
  CAPTURE(seed);
  RandomEvents(seed).run();
}

}  // namespace
}  // namespace skep::test
