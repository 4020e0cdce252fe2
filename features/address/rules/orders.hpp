// What the leader asks of each node, and the writes that follow from its answer. Pure; any thread.
//
// An order lists all that the node is to have, so a node keeps nothing but the last one, and a repeated order mends
// whatever a reboot or a network manager has undone.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <vector>

#include "core/store/view.hpp"

namespace skep::address {

struct Order {
  struct Address {
    model::Ipv4 ip;
    bool is_on_lan = false;  // otherwise on the loopback interface
    bool is_new = false;     // no node has had it, so another machine may
    uint64_t epoch = 0;
    bool operator==(const Address&) const = default;
  };
  std::vector<Address> addresses;
  // Former holders. When one has let go, the order is repeated, because it may have answered ARP until then.
  size_t rivals = 0;
  bool operator==(const Order&) const = default;
};

// Why a node couldn't take an address, by the address. `busy` means that another machine has it.
using Refusals = std::map<model::Ipv4, Error>;

// For each ready node that has or had an address.
std::map<model::NodeId, Order> orders_in(const store::View& view, model::WallTime now);

// The news in a node's answer to the order that it got when the addresses were `asked`. An error in place of the
// answer counts only against a node that has yet to take the address.
std::vector<model::AddressChange> changes_for(const std::vector<model::FloatingAddress>& asked,
                                              model::NodeId node, const Order& order,
                                              const Result<Refusals>& answer);

}  // namespace skep::address
