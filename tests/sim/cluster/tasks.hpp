// A node's containers: the simulated part of an agent.
//
// A task takes the steps of daemon/agent/tasks/task_controller.hpp, each after a random time. Its
// image's name says how it behaves, and one with a command exits by itself. The state outlives
// skepd, as agent.db and containerd do, but no task takes a step while skepd is gone or stalled.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string_view>

#include "daemon/agent/assignments.hpp"
#include "daemon/agent/volumes/volume_queues.hpp"
#include "tests/sim/cluster/storage.hpp"

namespace skep::sim::cluster {

// An image's name begins with one of these.
inline constexpr std::string_view kGoodImage = "good";
inline constexpr std::string_view kMissingImage = "missing";    // its task is rejected
inline constexpr std::string_view kCrashingImage = "crashing";  // it fails within seconds
inline constexpr std::string_view kHangingImage = "hanging";    // its pull never ends

// "s1.3.k4f2": the service, the slot and the end of the id.
std::string short_name(const model::Task& task);

class Tasks {
 public:
  struct Container {
    agent::AssignedTask assigned;
    model::TaskStatus status;
    bool listed = true;  // in the last set of assignments
    bool dead = false;   // its process is gone, and skepd has yet to notice
    bool awaits_volumes = false;
    bool must_unmount = false;
    uint64_t plan = 0;  // the number of its planned step; earlier ones are void
  };
  using Report = std::function<void(agent::TaskReport)>;

  Tasks(Machines& machines, Storage& storage, size_t host, Report report)
      : machines_(machines), storage_(storage), host_(host), report_(std::move(report)) {}

  void assign(const agent::AssignmentSet& set);
  // Call when skepd has started.
  void resume(agent::VolumeQueues& volumes);
  std::vector<agent::TaskReport> reports() const;
  const std::map<model::TaskId, Container>& all() const { return containers_; }

  // Each started container dies with this chance.
  void kill(uint64_t per_mille);
  // Marks the tasks that are still wanted as stopped for the machine's shutdown.
  void interrupt();
  // While skepd is gone: it will find the containers that were started, and prepare the others
  // again.
  void lose_database();
  // No image can be pulled until then.
  void lose_registry(Time until) { registry_back_ = until; }

 private:
  struct Step {
    model::TaskState state;
    Time longest;
  };

  std::optional<Step> next_step(const Container& container);
  void plan(Container& container);
  void take(Container& container, model::TaskState state);

  Machines& machines_;
  Storage& storage_;
  agent::VolumeQueues* volumes_ = nullptr;  // of the running skepd
  size_t host_;
  Report report_;
  std::map<model::TaskId, Container> containers_;
  Time registry_back_{};
  uint64_t last_plan_ = 0;
};

}  // namespace skep::sim::cluster
