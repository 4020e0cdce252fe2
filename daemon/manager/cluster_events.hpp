// Turns committed row changes into the events that the API streams, and into lines of the log.
//
// Nodes, services, networks, volumes, configs and secrets have events, with Docker's attributes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/store/view.hpp"
#include "daemon/base/log.hpp"
#include "daemon/manager/control.hpp"

namespace skep::manager {

// The event for a change that was just applied to `view`, if it has one.
std::optional<Control::ClusterEvent> event_of(const store::RowChange& change,
                                              const store::View& view, model::WallTime time);

// --- log lines
//
// The lines that the leader logs about the cluster, for the operator who asks "what happened?".
//
// There is one line when a node joins, is lost or returns, when a service is deployed, rolled back
// or removed, when a task fails or moves without its data, and when the networks' encryption
// changes. Lines are derived from committed changes, so none reports a decision that was dropped.
// They use names; ids follow in brackets where a name may be reused.

struct LogLine {
  base::LogLevel level = base::LogLevel::info;
  std::string text;
};

// The log message for a row change that was just applied to `view`; nullopt if that kind of change
// isn't logged. Does no I/O.
std::optional<LogLine> log_line_of(const store::RowChange& change, const store::View& view);

// Describes a cluster volume's change for the operator: attachments, fences and new errors. Empty
// if the volume has only moved to an intermediate state.
std::string volume_changes(const model::ClusterVolume& before, const model::ClusterVolume& after);

}  // namespace skep::manager
