// Records on which node each slot uses its local volumes, for the scheduler (homes.hpp).
//
// A claim follows the slot's wanted tasks that have started. So a task that was rejected ties its
// slot to no node, and one that was given up can't draw its slot back. While two such tasks run on
// different nodes, as in a start-first update, the claim stays: the new one may yet fail.
//
// Claims outlive their service, so that `stack rm` and a new deploy find the data again. Only the
// oldest unused ones are ever dropped (docs/decisions/0067).
//
// The rules: docs/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <utility>

#include "core/planner/module.hpp"

namespace skep::planner {

// How many claims that no task uses are kept: a few megabytes. The others are dropped each time
// that this many have been added.
inline constexpr size_t kUnusedClaimsKept = 10'000;

class VolumeClaims final : public Module {
 public:
  explicit VolumeClaims(size_t unused_kept = kUnusedClaimsKept) : unused_kept_(unused_kept) {}

  std::string_view name() const override { return "volume claims"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;

 private:
  void follow_task(const store::View& view, const model::Task& task);
  // Returns whether it is done.
  bool drop_unused(store::Draft& draft, store::Budget& budget);

  size_t unused_kept_;
  size_t added_ = 0;  // claims since drop_unused()
  std::set<std::pair<model::ServiceId, model::Slot>> due_;
  // The slots from before this leader, and those with many volumes.
  DueSet<std::pair<model::ServiceId, model::Slot>> budgeted_;
  // The progress of drop_unused(): the next claim to read, and the unused ones so far, by version.
  std::optional<model::VolumeClaimId> next_claim_;
  std::set<std::pair<uint64_t, model::VolumeClaimId>> unused_;
};

}  // namespace skep::planner
