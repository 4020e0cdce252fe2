// Turns committed row changes into the events that the API streams.
//
// Nodes, services and networks have events, with Docker's attribute names. Other rows have none.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>

#include "core/store/changes.hpp"
#include "daemon/manager/control.hpp"

namespace skep::manager {

// The event for a change that was just applied to `view`, if it has one.
std::optional<Control::ClusterEvent> event_of(const store::RowChange& change,
                                              const store::View& view, model::WallTime time);

}  // namespace skep::manager
