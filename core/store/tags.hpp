// Tags: the secondary keys by which rows are found without a scan (View::tagged()).
//
// A row's tags follow from the row alone or, for a service, from its current spec too. The Store
// and each Draft index them. They are never persisted, so a new tag is one line in tags.cpp and
// needs no feature level. Tasks have no tags: they are many, and have smaller indexes of their own.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.hpp"
#include "core/store/object_types.hpp"

namespace skep::model {
struct Tie;
}

namespace skep::store {

class View;

// The index key for finding the managers, that is, the nodes that have a manager status.
inline constexpr std::string_view kManagerTag = "manager";
// The index key for finding the nodes which report that one of their tunnels for overlay traffic
// reaches no other node.
inline constexpr std::string_view kCutOffTag = "cut off";
// The index key of the nodes for which model::holds_updates() is true.
inline constexpr std::string_view kHoldsUpdatesTag = "holds updates";
// The ingress network.
inline constexpr std::string_view kIngressTag = "ingress";
// The index key for finding the services that have a host-mode port whose number is left for each
// node to choose.
inline constexpr std::string_view kNodeChoosesPortTag = "node chooses port";
// Returns the index key for finding objects by name, ignoring case. A node is indexed under both
// its name and its host name.
std::string name_tag(std::string_view name);
// Returns the index key for finding the services that have this label of a feature.
std::string label_tag(std::string_view label);
// Returns the index key for finding the certificates that list this name or wildcard.
std::string certificate_tag(std::string_view host);
// Returns the index key for finding a stack's services and its stored revisions.
std::string stack_tag(std::string_view stack);
// Returns the index key for finding the services that publish this port, in ingress or host mode.
std::string port_tag(model::Port port);
// Returns the index key for finding the service that has the fixed IP or MAC address `address` on
// the network whose id is `network`.
std::string fixed_address_tag(const std::string& network, const std::string& address);
// Returns the index key for finding the services whose specs ask for this tie.
std::string tie_tag(const model::Tie& tie);
// Services with a tie of this kind to a path below that of `tie`, and the data of such paths.
std::string inner_tie_tag(const model::Tie& tie);
// These return the index keys for finding claims: all under a volume's name, those of the slots with one
// number, or those on one body of data.
std::string claim_tag(const std::string& volume);
std::string claim_tag(const std::string& volume, uint64_t slot);
std::string claim_tag(model::DataId data);
// These return the index keys for finding data: by its main copy; by its heir; by a node that has any copy or
// is its heir; by the host name of its main copy; and by its name if it has other copies. It has a name_tag() too.
std::string place_tag(model::NodeId node, const std::string& name);
std::string heir_tag(model::NodeId node, const std::string& name);
std::string data_node_tag(model::NodeId node);
std::string data_host_tag(std::string_view hostname);
std::string copies_tag(const std::string& name);
// These return the index keys for finding the data that a service has mounted: all of it, or the anonymous
// volumes of one slot on one node. Standbys have the first, a name_tag() and the claim_tag() of their data.
std::string mounted_by_tag(const std::string& service);
std::string mounted_by_tag(const std::string& service, uint64_t slot, model::NodeId node);

// The leader uses the following index keys to check the names that a node reports for itself, such
// as its host name, for conflicts (core/requests/node_claims.hpp). All of these keys ignore case.

// What is appended to the host name of a new node if another node has that name: "-" and the start
// of its id.
std::string hostname_suffix(model::NodeId id);
// Returns the index key for finding the nodes that asked for `hostname` while another node had it,
// and so were named `hostname` plus hostname_suffix().
std::string suffixed_tag(std::string_view hostname);
// Returns the index key for finding the services that have a placement constraint that compares
// node.hostname with `hostname`.
std::string constrained_host_tag(std::string_view hostname);
// Returns the index key for finding the nodes that a storage system may know as `name`. A node
// matches if `name` is its address, or if one of its volume drivers reports that name for it.
std::string storage_name_tag(std::string_view name);
// The index tag for finding the nodes on which a standalone container has mounted the volume `name`
// through a volume plugin.
std::string standalone_volume_tag(std::string_view name);

using Tags = std::vector<std::string>;

// Returns the tags under which a row is indexed. For a service, `view` must contain its spec.
Tags tags_of(const View& view, const model::Service& service);
Tags tags_of(const View& view, const model::Node& node);
Tags tags_of(const View& view, const model::Network& network);
Tags tags_of(const View& view, const model::StackRevision& revision);
Tags tags_of(const View& view, const model::Certificate& certificate);
Tags tags_of(const View& view, const model::VolumeClaim& claim);
Tags tags_of(const View& view, const model::Data& data);
Tags tags_of(const View& view, const model::Standby& standby);
// A name_tag() for each of its volumes, or for the id of its task.
Tags tags_of(const View& view, const model::Fence& fence);
template <class T>
Tags tags_of(const View&, [[maybe_unused]] const T& row) {
  if constexpr (Named<T>) return {name_tag(ObjectType<T>::name(row))};
  return {};
}

}  // namespace skep::store
