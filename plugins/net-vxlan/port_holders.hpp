// Keeps the tunnels' UDP ports bound while the VXLANs on them come and go.
//
// The kernel closes a port's socket with its last VXLAN, and any user could then bind the port. So
// each port has one more VXLAN, which carries nothing and is never replaced. These placeholders
// live in a namespace of their own, and outlast the process. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>

#include "sdk/net/netlink.hpp"

namespace skep::net_vxlan {

class PortHolders {
 public:
  // The two kinds of VXLAN, which can't share a socket.
  enum class Kind { overlay, fabric };

  // `path` is the namespace's file.
  explicit PortHolders(std::string path) : path_(std::move(path)), node_(net::LinkGroup()) {}

  // Reserves these ports and no others. Returns the ports that it can't bind, each with the reason.
  // Throws sdk::Failure.
  std::map<int64_t, std::string> hold(const std::map<int64_t, Kind>& ports);
  // An overlay may have any VXLAN id. If the placeholders have `id`, the next hold() gives them
  // another.
  void avoid(int64_t id) { id_ -= id == id_ ? 1 : 0; }

 private:
  const std::string path_;
  net::Netlink node_;
  int64_t id_ = 0xffffff;
};

}  // namespace skep::net_vxlan
