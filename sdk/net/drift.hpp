// Compares a link's desired state with the kernel, and corrects it.
//
// Comparing and correcting use the same description, so every reported difference can also be
// repaired. Extra addresses and routes don't count as differences. Every function throws
// sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <set>

#include "sdk/net/netlink.hpp"
#include "sdk/net/port_filter.hpp"
#include "sdk/net/static_entries.hpp"

namespace skep::net {

// One message per difference.
using Drift = std::vector<std::string>;

// Returns the differences found by two consecutive calls of `read`. A single reading may be wrong:
// the kernel's lists skip entries while they change, and an endpoint may leave while it is being
// read.
Drift confirmed(const std::function<void(Drift&)>& read);

// The desired state of a link. It must be up and have no IPv6. Only an adopted bridge may have
// IPv6: it could be the node's uplink. Empty members match anything.
struct LinkSpec {
  std::string name;
  uint32_t mtu = 0;
  std::string mac = {};
  std::string address = {};                      // with prefix; includes the route to its subnet
  std::string gateway = {};                      // of the default route
  std::string bridge = {};                       // that it is a port of
  std::map<int, bool> switches = {};             // of the port, by IFLA_BRPORT_*
  std::vector<std::string> more_addresses = {};  // like `address`
  std::vector<std::string> more_subnets = {};    // on the link, reached from `address`
  // The first tc filters of the link. Other filters there don't count as differences.
  FrameFilter ingress = {};
  FrameFilter egress = {};
  std::map<std::string, std::string> neighbours = {};  // permanent: address to MAC
  std::string mac_behind = {};  // of the port: it has the bridge's static entry for this MAC
};

// Makes an existing link match and returns its index. UNAVAILABLE if the link or its bridge is
// gone.
int correct_link(Netlink& netlink, const LinkSpec& spec);

// The links of one namespace, read once for any number of comparisons. `netlink` must outlive it:
// filters and static entries are read when a comparison needs them. Not thread-safe.
class LinkSnapshot {
 public:
  explicit LinkSnapshot(Netlink& netlink);

  // Adds messages that begin with `subject`. Returns false if the link is missing, down or off its
  // bridge. The kernel then drops its routes and entries, so only the cause is reported.
  bool compare(const LinkSpec& spec, const std::string& subject, Drift& drift) const;
  // 0 when there is no such link.
  int index_of(const std::string& name) const;

 private:
  void read_addresses(nl_sock* socket);
  void read_routes(nl_sock* socket);
  void read_switches(nl_sock* socket);
  void read_ipv6(nl_sock* socket);
  bool has_entry(StaticEntry entry) const;

  Netlink& netlink_;
  mutable std::optional<std::set<StaticEntry>> entries_;
  std::map<std::string, LinkInfo> links_;
  // Each entry below begins with a link's index.
  std::set<std::pair<int, std::string>> addresses_;
  std::set<std::pair<int, std::string>> subnets_;
  std::set<std::pair<int, std::string>> gateways_;
  std::set<std::pair<int, int>> switches_on_;
  std::set<int> ipv6_on_;
};

}  // namespace skep::net
