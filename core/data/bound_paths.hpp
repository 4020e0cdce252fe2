// Which nodes have the files of the paths that a service binds.
//
// A path that tasks write to has rows from those tasks. One that they only read has none, so each deploy asks the nodes
// for it. If only some have files there, each of those gets an *unwritten* row: it draws the readers, but is nothing to
// back up, and draws no writer. A path that all nodes have gets none, so its readers stay free. Pure; any thread.
//
// The rules: docs/reference/semantics.md#binds
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/data/where.hpp"
#include "core/rules/ties.hpp"

namespace skep::data {

// The paths that the service only reads, and whose files its tasks are to have.
std::set<std::string> read_paths(const model::ServiceSpec& spec);

// What brings the rows of such a path up to date, now that `holders` have shown files there.
std::vector<model::VolumeNews> news_of_read_path(const store::View& view, const std::string& path,
                                                 const std::set<model::NodeId>& holders);

// The nodes that are known to have files at a path that a service reads or writes. Empty if any node will do.
std::set<model::NodeId> holders_of_path(const store::View& view, const model::Tie& path);

// By path, the only nodes that may get a task of `spec`. A path is left out if the constraints rule out all that have
// it. A replica that runs beside its own data without those files, as it may since before an upgrade, can stay.
using PathHolders = std::map<std::string, std::set<model::NodeId>>;
PathHolders nodes_for_binds(const store::View& view, const model::ServiceSpec& spec);

}  // namespace skep::data
