// Says whether a service is up, has failed, or has yet to show which.
//
// A service is *up* when each slot has a task of its current spec that runs or has completed, and
// no older one. Unless that spec is proven, it must stay so for its monitor period. It has *failed*
// when its update or its job has, or when a slot is no longer restarted or has failed three times:
// many programs crash once or twice before their database is ready. A wait is *held up* if a node
// or a registry is down. That says nothing about the new version, so it never becomes a failure.
//
// All of it follows from the rows, so a new leader, and any manager that is asked, come to the same result.
//
// The rules: docs/reference/deploys.md#the-outcome
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/orchestrator/slot_scan.hpp"

namespace skep::update {

struct Standing {
  enum class State : uint8_t { waiting, up, failed };
  State state = State::waiting;
  std::string text;              // "1/2, starting", or why it has failed; without passwords
  model::TaskId task{};          // whose log may tell more
  bool is_held_up = false;       // by a node or a registry
  bool is_looping = false;       // a slot has failed three times, even if it runs just now
  bool has_crashed = false;      // a slot has failed at all
  bool has_finished = false;     // each slot has completed, and won't start again
  model::WallTime changes_at{};  // when time alone changes this; zero: never
};

// What is asked of the services of one deploy.
struct Terms {
  model::WallTime since;     // earlier failures don't count
  bool is_rollback = false;  // it only brings back what ran before, so a closed port is no failure
  bool restarts_any = true;  // so a new sidecar may be about to open a closed port
  std::vector<uint16_t>
      taken_ports{};  // others have answered for these, so a task must listen on one
  bool operator==(const Terms&) const = default;
};

// Whether the task waits for a node that is down, or for a registry or an operation on its data.
bool is_held_up(const store::View& view, const model::Task& task);

// Follows one service. It reads all slots once, and then only those that have changed.
class Judge {
 public:
  // Call when a task of the slot, or such a task's node, has changed.
  void slot_changed(model::Slot slot) { scan_.slot_changed(slot); }
  // Returns nullopt if `budget` ran out first.
  std::optional<Standing> judge(const store::View& view, const model::Service& service,
                                const model::Watch& watch, const Terms& terms, model::WallTime now,
                                store::Budget& budget);

 private:
  class Reading;
  struct SlotFacts {
    bool runs = false, completed = false, has_old = false, old_serves = false, gave_up = false,
         is_deaf = false;
    uint64_t failures = 0;
    store::Row<model::Task> ended;    // the last one that has ended by itself
    store::Row<model::Task> next;     // the one that is to run
    store::Row<model::Task> lacking;  // one without all of its uploaded files
  };

  uint64_t spec_version_ = 0;
  Terms terms_;
  orchestrator::SlotScan scan_;
  std::map<model::Slot, SlotFacts> facts_;
  std::set<model::Slot> lagging_;  // not done with the current spec
  std::set<model::Slot> failing_;  // with a failure
  uint64_t running_ = 0, completed_ = 0, old_serving_ = 0, deaf_ = 0;
  model::WallTime last_start_;
};

// The same without a memory. Returns nullopt for a service that takes more than `reads`.
std::optional<Standing> standing_of(const store::View& view, const model::Service& service,
                                    const model::Watch& watch, const Terms& terms,
                                    model::WallTime now, size_t reads = SIZE_MAX);

}  // namespace skep::update
