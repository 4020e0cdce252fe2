// Decides whether a service's dependencies let its new version start.
//
// Only a dependency's current version counts. So when one deploy changes a database, a migration
// job and an application, neither the old database nor the job's previous run lets the new
// application start. Pure; any thread.
//
// The rules: docs/reference/semantics.md#dependencies
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "core/orchestrator/slot_scan.hpp"

namespace skep::update {

// Fails with `invalid` if `spec` would create a dependency cycle. Linear in the services reached.
Status check_dependencies(const store::View& view, const model::ServiceSpec& spec);

// Tracks how many slots of a service are started, healthy or completed, for the services that
// depend on it. Valid until its spec changes, or a rebalance begins or ends.
class Readiness {
 public:
  // Call when a task of the slot, or such a task's node, has changed.
  void slot_changed(model::Slot slot) { scan_.slot_changed(slot); }
  // Whether `service` is started, healthy or completed, as `condition` requires. Returns nullopt if
  // `budget`, the limit on work, ran out before the answer was known.
  std::optional<bool> meets(const store::View& view, const model::Service& service,
                            model::Dependency::Condition condition, model::WallTime now,
                            store::Budget& budget);

 private:
  // Flags of a slot. The first three must have the same values as in Dependency::Condition. `owed`
  // means that the slot is expected to complete, but hasn't yet.
  enum Fact : uint8_t { started, healthy, completed, open, outdated, owed };
  using Facts = std::array<bool, owed + 1>;

  orchestrator::SlotScan scan_;
  std::map<model::Slot, Facts> facts_;
  std::array<uint64_t, owed + 1> slots_with_{};
};
using AwaitedServices = std::map<model::ServiceId, Readiness>;

// Sets service.wait to the service's first unmet dependency, or clears it if all are met. Returns
// false if `budget` ran out before that was decided. `awaited` caches the readiness of the services
// depended on: this call adds missing entries, and the caller must tell them of later changes.
bool recheck_wait(const store::View& view, model::Service& service, AwaitedServices& awaited,
                  model::WallTime now, store::Budget& budget);

}  // namespace skep::update
