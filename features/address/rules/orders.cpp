// A routed address stays on its former nodes, because a late job may send it back there.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/rules/orders.hpp"

#include <algorithm>

#include "features/address/rules/choice.hpp"
#include "features/address/rules/jobs.hpp"

namespace skep::address {

std::map<model::NodeId, Order> orders_in(const store::View& view, model::WallTime now) {
  std::map<model::NodeId, Order> orders;
  for (const model::FloatingAddress& address : view.cluster()->addresses) {
    const model::AddressSpec& spec = address.spec;
    if (spec.kind == Kind::dns) continue;
    const bool is_lan = spec.kind == Kind::lan;
    const Order::Address wanted{spec.ip, is_lan, is_lan && !address.was_held, address.epoch};
    for (const model::AddressTarget& one : address.targets) {
      Order& order = orders[one.node];
      order.rivals += address.former.size();
      if (address.is_held || now >= next_attempt(address)) order.addresses.push_back(wanted);
    }
    for (const model::AddressTarget& one : address.former) {
      Order& order = orders[one.node];
      if (!is_lan && !address.is_removed) order.addresses.push_back(wanted);
    }
  }
  std::erase_if(orders, [&](const auto& one) {
    return !view.node(one.first) || !view.node(one.first)->is_ready();
  });
  return orders;
}

std::vector<model::AddressChange> changes_for(const std::vector<model::FloatingAddress>& asked,
                                              model::NodeId node, const Order& order,
                                              const Result<Refusals>& answer) {
  using Change = model::AddressChange::Kind;
  std::vector<model::AddressChange> changes;
  for (const model::FloatingAddress& address : asked) {
    if (address.spec.kind == Kind::dns) continue;
    const auto add = [&](Change kind, const std::string& problem) {
      changes.push_back({kind, {address.spec.name}, node, address.epoch, problem});
    };
    const model::Ipv4 ip = address.spec.ip;
    if (std::ranges::count(order.addresses, ip, &Order::Address::ip) == 0) {
      if (answer && !answer->contains(ip) && has_node(address.former, node))
        add(Change::released, "");
    } else if (!has_node(address.targets, node)) {
      continue;
    } else if (!answer) {
      if (!address.is_held) add(Change::unable, answer.error().message);
    } else if (const auto refusal = answer->find(ip); refusal != answer->end()) {
      add(refusal->second.kind == ErrorKind::busy ? Change::taken : Change::unable,
          refusal->second.message);
    } else if (!address.is_held) {
      add(Change::held, "");
    }
  }
  return changes;
}

}  // namespace skep::address
