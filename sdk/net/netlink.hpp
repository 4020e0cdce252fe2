// Links, addresses and routes of one network namespace, over one netlink socket that stays open.
//
// A socket stays in the namespace where it was opened, whichever thread uses it. So no thread has
// to stay inside a container: a short-lived thread enters the namespace, opens the socket and
// exits. No other thread ever changes namespace.
//
// Every function throws sdk::Failure. Thread-safe: one request at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

struct nl_sock;
struct rtnl_link;

namespace skep::net {

struct LinkInfo {
  int index = 0;
  std::string name;
  std::string kind;  // "bridge", "veth", or empty
  std::string mac;   // lower case
  int master = 0;    // index of the bridge it is a port of, 0: none
  bool up = false;
  uint32_t mtu = 0;
  bool ours = false;     // in this Netlink's LinkGroup
  bool others = false;   // has another owner
  std::string alias;     // set by its owner
  bool adopted = false;  // a bridge of the node that no driver made
};

// Marks a link with its owner. The kernel sets the group when it creates the link, so a crash can't
// leave a link unmarked. The group is derived from the owner's name, so two owners on one node
// never mistake each other's links for their own.
struct LinkGroup {
  uint32_t number = 0;  // 0: makes no links
};
LinkGroup link_group(const std::string& maker);
// The prefix of all owners' groups ("s"). The remaining bits identify the owner.
inline constexpr uint32_t kGroupFamily = 0x73000000;
inline constexpr uint32_t kGroupFamilyMask = 0xff000000;

// Both ends of a pair. The far end is created inside the namespace `netns`.
struct VethRequest {
  std::string name;
  int bridge = 0;  // index
  std::string peer_name;
  std::string peer_mac;
  int netns = -1;  // descriptor, borrowed
  uint32_t mtu = 0;
};

class Netlink {
 public:
  // In the namespace of the calling thread.
  explicit Netlink(LinkGroup own);
  // In the namespace that `netns` (a descriptor, borrowed) refers to.
  explicit Netlink(int netns);
  ~Netlink();
  Netlink(const Netlink&) = delete;
  Netlink& operator=(const Netlink&) = delete;

  std::optional<LinkInfo> link(const std::string& name);
  std::vector<LinkInfo> links();
  std::vector<LinkInfo> ports(int bridge);
  // The bridges that make_bridge() created for this owner, in any process.
  std::vector<LinkInfo> own_bridges();

  // Creates a bridge that is up and has a fixed MAC, or adopts an existing one. Fails for another
  // kind of link (EXISTS) or another owner's bridge (PRECONDITION). A new bridge is marked as ours,
  // gets the alias and has no IPv6. Set its MTU afterwards: an MTU given at creation would be lost
  // with the last port.
  int make_bridge(const std::string& name, const std::string& mac, const std::string& alias);
  // The near end is created up and marked as ours; the far end is neither. EXISTS when `name` or
  // `peer_name` is taken.
  void make_veth(const VethRequest& request);
  // Succeeds if the link is already gone.
  void remove_link(const std::string& name);
  void set_up(int index);
  // Turns IPv6 off on the link. A task that sends a router advertisement would otherwise become the
  // IPv6 router of the link's namespace. Call it before the link gets a carrier, and after raising
  // its MTU from below 1280.
  void disable_ipv6(const std::string& name);
  // Attaches a link to a bridge, even if it is attached to another.
  void make_port(int link, int bridge);
  // `attribute` is one of the kernel's IFLA_BRPORT_*.
  void set_port_switch(int link, int attribute, bool on);
  // These succeed if the address or route already exists.
  void add_address(int index, const std::string& cidr);
  void add_default_route(int index, const std::string& gateway);

  // Calls `send` with the socket, for a request that this class doesn't have.
  template <class Send>
  auto request(Send send) {
    const std::lock_guard lock(mutex_);
    return send(socket_.get());
  }

 private:
  struct Close {
    void operator()(nl_sock* socket) const;
  };
  LinkInfo describe(rtnl_link* link) const;

  const LinkGroup own_;
  std::mutex mutex_;
  std::unique_ptr<nl_sock, Close> socket_;
};

}  // namespace skep::net
