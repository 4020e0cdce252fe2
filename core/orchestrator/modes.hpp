// Decides from a service's mode which slots it should have. The mode affects nothing else.
//
// A *slot* is identified by (service, number) or (service, node); it outlives its tasks.
//  - Replicated: as many as the spec says. Missing slots are filled from the lowest free number.
//    Excess slots are removed from the fullest nodes first, so the rest stay spread out.
//  - Replicated job: one slot per required completion, numbered from 0 and run a few at a time.
//    When a slot completes or fails, the next one starts.
//  - Global service and global job: one for each eligible node (core/rules/modes.hpp).
//
// A job's progress isn't stored, but derived from its task rows. So its completed tasks are never
// deleted when the task history is trimmed.
//
// The rules: docs/reference/semantics.md#slots, docs/reference/semantics.md#global-services, docs/reference/semantics.md#jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <set>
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
  std::vector<store::Row<model::Task>>
      tasks;  // without the tasks that are being removed, or belong to a job's earlier run
  SlotState state = SlotState::vacant;
};

SlotRows read_slot(const store::View& view, const model::Service& service, model::Slot slot,
                   model::WallTime now);

// slots_of() returns each of the service's slots (replicas) that has at least one task. It takes
// time linear in the number of the service's tasks.
using Slots = std::map<model::Slot, SlotRows>;
Slots slots_of(const store::View& view, const model::Service& service, model::WallTime now);

// A summary of a service's slots, so that replicated services and jobs scale without reading tasks.
class Census {
 public:
  // Records a slot's state in the census. Call it for each slot, and again when the slot changes.
  void record(const store::View& view, model::Slot slot, const SlotRows& rows);

  // These return the next slot to create a task in, and the next slot to remove; nullopt if the
  // service's `mode` (such as its replica count) requires no such change. The first call of
  // next_to_remove() sorts all slots to choose the excess ones.
  std::optional<model::Slot> next_to_fill(const model::Mode& mode);
  std::optional<model::Slot> next_to_remove(const model::Mode& mode);

  size_t size() const { return slots_.size(); }  // the slots that aren't vacant
  size_t active() const { return active_; }
  const std::set<model::Slot>& given_up() const { return given_up_; }

 private:
  struct Entry {
    bool active = false;
    bool running = false;
    model::NodeId node{};  // none: several tasks or not placed
  };
  void choose_excess(size_t keep);

  std::map<model::Slot, Entry> slots_;
  std::set<model::Slot> given_up_;
  size_t active_ = 0;
  bool has_data_ = false;      // a slot has a local volume
  uint64_t first_vacant_ = 0;  // no slot below this number is vacant
  std::vector<model::Slot> excess_;
};

}  // namespace skep::orchestrator
