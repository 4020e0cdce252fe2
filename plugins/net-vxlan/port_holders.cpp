// The name of a placeholder VXLAN (PortHolders) has its kind, port and id. When the id changes, the
// new VXLAN is made before the old one is removed.
// SPDX-License-Identifier: Apache-2.0
#include "port_holders.hpp"

#include "links.hpp"
#include "sandbox.hpp"

namespace skep::net_vxlan {

std::map<int64_t, std::string> PortHolders::hold(const std::map<int64_t, Kind>& ports) {
  constexpr uint32_t kAnyMtu = 1280;
  std::map<int64_t, std::string> failures;
  if (ports.empty()) {
    Sandbox::remove(path_);
    return failures;
  }
  Sandbox::create(path_);
  const net::NamespaceFile file(path_);
  net::Netlink home(file.descriptor());
  std::set<std::string> names;
  for (const auto& [port, kind] : ports) {
    const std::string name =
        (kind == Kind::fabric ? "f" : "o") + std::to_string(port) + "-" + std::to_string(id_);
    names.insert(name);
    try {
      ensure_vxlan(node_, home,
                   {.name = name,
                    .tunnel = {id_, port, "127.0.0.1"},
                    .mtu = kAnyMtu,
                    .netns = file.descriptor(),
                    .external = kind == Kind::fabric});
    } catch (const sdk::Failure& failure) {
      // EXISTS: another VXLAN has this port and id, so the socket is the kernel's.
      if (failure.code() != SKEP_E_EXISTS) failures[port] = failure.what();
    }
  }
  for (const net::LinkInfo& link : home.links()) {
    if (link.kind == "vxlan" && !names.contains(link.name)) home.remove_link(link.name);
  }
  return failures;
}

}  // namespace skep::net_vxlan
