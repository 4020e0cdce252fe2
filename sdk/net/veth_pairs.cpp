// Creates and checks the veth pairs of tasks. No socket stays open in a task's namespace, because
// it would keep that namespace alive.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/veth_pairs.hpp"

#include <strings.h>

#include "sdk/net/namespace_file.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net {

int connect_pair(Netlink& outside, const VethPair& pair) {
  const NamespaceFile netns(pair.netns);
  Netlink inside(netns.descriptor());
  const std::optional<LinkInfo> before = inside.link(pair.interface.name);
  const bool existed = before && strcasecmp(before->mac.c_str(), pair.interface.mac.c_str()) == 0 &&
                       outside.link(pair.port.name);
  if (!existed) {
    const std::optional<LinkInfo> bridge = outside.link(pair.port.bridge);
    if (!bridge) throw sdk::Failure(SKEP_E_UNAVAILABLE, "bridge " + pair.port.bridge + " is gone");
    outside.remove_link(pair.port.name);  // left over from another namespace
    outside.make_veth({pair.port.name, bridge->index, pair.interface.name, pair.interface.mac,
                       netns.descriptor(), pair.port.mtu});
  }
  try {
    const int port = correct_link(outside, pair.port);
    const std::optional<LinkInfo> loopback = inside.link("lo");
    if (loopback && !loopback->up) inside.set_up(loopback->index);
    correct_link(inside, pair.interface);
    return port;
  } catch (const std::exception&) {
    if (!existed) outside.remove_link(pair.port.name);
    throw;
  }
}

bool compare_pair(const LinkSnapshot& outside, const VethPair& pair, Drift& drift) {
  const std::string owner = " of endpoint " + pair.endpoint;
  try {
    if (!pair.netns.empty()) {
      Netlink inside(NamespaceFile(pair.netns).descriptor());
      LinkSnapshot(inside).compare(pair.interface, "interface " + pair.interface.name + owner,
                                   drift);
    }
  } catch (const sdk::Failure&) {
    if (is_namespace(pair.netns)) throw;
    return false;
  }
  return outside.compare(pair.port, "link " + pair.port.name + owner, drift);
}

void JoinedPairs::remember(const VethPair& pair) {
  const std::scoped_lock lock(mutex_);
  by_endpoint_.insert_or_assign(pair.endpoint, pair);
}

void JoinedPairs::forget(const std::string& endpoint) {
  const std::scoped_lock lock(mutex_);
  by_endpoint_.erase(endpoint);
}

std::vector<VethPair> JoinedPairs::select(const VethPair& asked) {
  const std::scoped_lock lock(mutex_);
  if (!asked.endpoint.empty())
    return {by_endpoint_.contains(asked.endpoint) ? by_endpoint_.at(asked.endpoint) : asked};
  std::vector<VethPair> pairs;
  for (const auto& [endpoint, pair] : by_endpoint_) {
    if (pair.network == asked.network) pairs.push_back(pair);
  }
  return pairs;
}

}  // namespace skep::net
