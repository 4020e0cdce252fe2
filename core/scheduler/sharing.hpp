// Keeps the services that share local volumes on one node, as they would be on one machine.
//
// Services with `skep.volumes=share` form a *circle* if a chain of common volumes connects them. A slot's
// own claim always wins, so the label never parts a replica from its data. These functions serve a
// slot that lacks one, and walk all services and claims. Pure; any thread.
//
// The rules: docs/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/scheduler/filters.hpp"

namespace skep::scheduler {

// The claim that another slot has on `volume`: of a service that exists, and the newest. May be null.
store::Row<model::VolumeClaim> shared_claim(const store::View& view, const std::string& volume);

// Where the circle of the task's service is: a claim on any of its volumes, or a stand-in for the claim
// that a placed task is about to make. Null if the task is the first.
store::Row<model::VolumeClaim> claim_of_circle(const store::View& view, const model::Task& task);

// Adds the constraints and grants of the whole circle, for the task that chooses its node.
void add_demands_of_circle(const store::View& view, Demand& demand);

}  // namespace skep::scheduler
