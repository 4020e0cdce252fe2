// Which slots a service should have. This is all that its mode decides.
//
// A *slot* is the identity (service, number) or (service, node); it outlives its tasks.
//   - Replicated: as many as the spec says. Missing slots are filled from the lowest free number.
//     Excess slots are removed from the fullest nodes first, so the rest stay spread out.
//   - Replicated job: the numbers from 0 up to the total, a few at a time. A finished slot makes
//     room for the next one, whether it has completed or failed.
//   - Global service and global job: one for each node that fits (core/model/modes.hpp).
//
// No progress is stored: the task rows say what each slot has done. So a job's completed tasks are
// never deleted as history.
//
// The rules: docs/semantics.md#slots, docs/semantics.md#global-services, docs/semantics.md#jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <vector>

#include "core/store/view.hpp"

namespace skep::orchestrator {

enum class SlotState : uint8_t {
  vacant,     // has only history, and may get a task
  active,     // has a wanted task
  given_up,   // its restart policy allows no further task
  completed,  // of a job: one of its tasks has exited with code 0
};

struct SlotRows {
  std::vector<store::Row<model::Task>> tasks;  // not those that are being removed; never empty
  SlotState state = SlotState::vacant;
};

// The slots that have tasks: all of the service's, or only that of the node `only`.
using Slots = std::map<model::Slot, SlotRows>;
Slots slots_of(const store::View& view, const model::Service& service, model::NodeId only,
               model::WallTime now);

struct SlotPlan {
  std::vector<model::Slot> fill;    // each gets a new task
  std::vector<model::Slot> hold;    // their tasks that have no node yet are deleted
  std::vector<model::Slot> stop;    // their tasks stop, and are kept as history
  std::vector<model::Slot> remove;  // their tasks stop, and are deleted
};

// What has to change so that `slots` are those that `spec` asks for. `only` is as for slots_of();
// it requires a global mode.
SlotPlan plan_slots(const store::View& view, const model::ServiceSpec& spec, const Slots& slots,
                    model::NodeId only);

}  // namespace skep::orchestrator
