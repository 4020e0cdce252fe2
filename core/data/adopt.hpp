// The only code that matches data with a node by a host name.
//
// A machine that leaves the cluster and joins again is a new node with its old name. So is any worker that
// chooses that name. Such a node becomes the *heir* of the data: the data's tasks go there, and the leader
// asks for its mark. Only if that has the data's id does the main copy count as being there. Until then
// the data is lost, and no restore or move sends files to the heir unless a person names it. Pure; any thread.
//
// The rules: docs/internals/data.md#host-names
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/where.hpp"

namespace skep::data {

// What Data::heir should be.
model::NodeId heir_of(const store::View& view, const model::Data& data);
// The data, removed or not, whose heir may change when a node gains or loses this host name.
std::vector<DataRow> left_under(const store::View& view, const std::string& hostname);
// The data of this name, removed or not, whose heir `node` is.
std::vector<DataRow> inherited_by(const store::View& view, model::NodeId node,
                                  const std::string& name);

// Whether the data has an heir, and files that the heir's mark could show.
bool may_be_on_heir(const model::Data& data);
// All such data.
std::vector<DataRow> left_to_heirs(const store::View& view);

// The node that may have a copy now: its own, or else one that has joined under that one's host name. Null if
// there is neither. Only the deletion of data asks this, so a host name earns no copy, and bars no node.
store::Row<model::Node> holder_of(const store::View& view, const model::DataCopy& copy);

// The node that a person means by a host name, or null. It prefers one that is still in the cluster.
store::Row<model::Node> node_called(const store::View& view, const std::string& hostname);
// Whether a person who names `hostname` may mean the node of `data`, which may have been removed.
bool is_on_host(const model::Data& data, const std::string& hostname);

// If the data's node is down and a newer node has asked for its host name, both may be one machine. Returns
// the end of a sentence that says how to make the new node the heir; otherwise "".
std::string advice_on_namesake(const store::View& view, const model::Data& data);

}  // namespace skep::data
