// A node that has a real session with the managers, and only pretends to run its tasks.
//
// A task reaches its desired state at once, with one report. Of a task the agent keeps only what
// it needs to repeat that report. It doesn't decode specs or endpoints. So one process carries ten
// thousand agents and a million tasks. A malformed item ends the process.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/agent/session/session.hpp"

namespace skep::proto {
class Task;
}

namespace skep::bench {

// What the agents of a process share. They keep the counts up to date.
struct Fleet {
  bool frozen = false;  // tasks are received, but none starts
  // Current counts, over the agents that are alive:
  int64_t synced = 0;  // agents whose session has brought their complete assignments
  int64_t tasks = 0;   // in any state
  int64_t running = 0;
  // Totals since the process started:
  int64_t sessions = 0;
  int64_t items = 0;
  int64_t started = 0;
  int64_t stopped = 0;       // running tasks that the managers have taken away
  int64_t placed_at_ns = 0;  // when a leader last placed one of the tasks, in Unix time
};

class LightAgent {
 public:
  // The hash of a service's name, and a slot's number.
  using Slot = std::pair<size_t, uint64_t>;

  // Starts the session. `options` needs only credentials, managers and source.
  LightAgent(const boost::asio::any_io_executor& loop, agent::SessionOptions options, Fleet& fleet);
  // The node dies with its tasks. It tells the managers nothing.
  ~LightAgent();

  // Lets one running task of the service fail. Returns false if this agent runs none.
  bool fail_task(const std::string& service);
  // Drops the connection, and dials again at once.
  void reconnect();
  // Whether a report is not yet committed.
  bool reporting() const { return session_.reporting(); }
  // Appends the slot of each running task.
  void list_slots(std::vector<Slot>& slots) const;

 private:
  struct Task {
    Slot slot;
    model::WallTime changed_at;
    uint16_t number = 0;  // determines the task's pid and local address
    model::TaskState state = model::TaskState::assigned;
    bool on_overlay = false;
    bool listed = false;  // since the last full item
  };

  static agent::TaskReport report_of(model::TaskId id, const Task& task);
  agent::SessionEvents events();
  void take(const rpc::AssignmentsItem& item);
  void follow(const proto::Task& assigned);
  void advance(model::TaskId id, Task& task, model::TaskState state);
  void forget(model::TaskId id);
  void set_synced(bool synced) { fleet_.synced += synced - std::exchange(synced_, synced); }

  Fleet& fleet_;
  std::map<model::TaskId, Task> tasks_;
  uint16_t last_number_ = 1;
  bool synced_ = false;
  agent::AgentSession session_;
};

}  // namespace skep::bench
