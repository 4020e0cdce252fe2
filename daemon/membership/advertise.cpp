// Chooses the node's addresses from those of the machine's interfaces, and detects changes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/advertise.hpp"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <boost/asio/ip/address.hpp>
#include <cstring>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "core/rules/networks.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/transport/address.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::membership {
namespace {

struct InterfaceAddress {
  std::string interface;
  std::string address;
};

Result<std::vector<InterfaceAddress>> global_addresses() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) {
    return fail_errno("reading interfaces");
  }
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owner(list, &freeifaddrs);
  std::vector<InterfaceAddress> found;
  for (const ifaddrs* entry = list; entry; entry = entry->ifa_next) {
    if (!entry->ifa_addr || entry->ifa_addr->sa_family != AF_INET) continue;
    if ((entry->ifa_flags & IFF_LOOPBACK) != 0 || (entry->ifa_flags & IFF_UP) == 0) continue;
    // Skip our node-local bridges: other nodes can't reach them. Nor is a floating address the node's own.
    const std::string_view name = entry->ifa_name;
    if (name.ends_with(":skep")) continue;
    if (name.starts_with("skep") || name.starts_with("skb") || name.starts_with("ski")) continue;
    char text[INET_ADDRSTRLEN];
    const auto* address = reinterpret_cast<const sockaddr_in*>(entry->ifa_addr);
    if (inet_ntop(AF_INET, &address->sin_addr, text, sizeof text)) {
      found.push_back({entry->ifa_name, text});
    }
  }
  return found;
}

// Removes the port from an IPv4 address, if it has one.
std::string ipv4_host(const std::string& place) {
  return place.substr(0, place.find(':'));
}

bool can_end_tunnels(const std::string& address) {
  return model::is_remote_unicast(model::Ipv4::parse(address).value_or(model::Ipv4()));
}

}  // namespace

Result<std::string> choose_advertise_address(const std::string& asked) {
  SKEP_TRY_ASSIGN(const std::vector<InterfaceAddress> present, global_addresses());
  if (asked.empty()) {
    if (present.size() == 1) return present.front().address;
    std::string why = "could not choose an IP address to advertise since this system has ";
    if (present.empty()) {
      why += "no address";
    } else {
      why += "multiple addresses (" + present[0].address + " on " + present[0].interface + " and " +
             present[1].address + " on " + present[1].interface + ")";
    }
    return fail(ErrorKind::invalid, why + " - specify one with --advertise-addr");
  }
  for (const InterfaceAddress& candidate : present) {
    if (candidate.interface == asked) return candidate.address;
  }
  SKEP_TRY_ASSIGN(const transport::HostPort place, transport::parse_host_port(asked));
  boost::system::error_code error;
  const auto address = boost::asio::ip::make_address(place.host, error);
  if (error || address.is_unspecified()) {
    return fail(
        ErrorKind::invalid,
        "the advertise address '" + asked +
            "' is neither an IP address nor an interface of this node; correct --advertise-addr");
  }
  return place.host;
}

Result<std::string> choose_data_path_address(const std::string& asked,
                                             const std::string& advertised) {
  if (asked.empty()) {
    return can_end_tunnels(ipv4_host(advertised)) ? ipv4_host(advertised) : std::string();
  }
  if (can_end_tunnels(asked)) return asked;
  SKEP_TRY_ASSIGN(const std::vector<InterfaceAddress> present, global_addresses());
  for (const InterfaceAddress& candidate : present) {
    if (candidate.interface == asked) return candidate.address;
  }
  return fail(ErrorKind::invalid, "the data path address '" + asked +
                                      "' must be an IPv4 address that other nodes can send to, "
                                      "without a port, or an interface that is up and has one");
}

Status note_interfaces(MembershipFile& file) {
  const std::set<std::string> used = {ipv4_host(file.listen_address),
                                      ipv4_host(file.advertise_address), file.data_path_address};
  std::erase_if(file.interfaces, [&](const auto& note) { return !used.contains(note.first); });
  SKEP_TRY_ASSIGN(const std::vector<InterfaceAddress> present, global_addresses());
  std::set<std::string> seen;
  for (const InterfaceAddress& one : present) {
    if (seen.insert(one.interface).second && used.contains(one.address))
      file.interfaces[one.address] = one.interface;
  }
  return {};
}

std::string successor_of(const std::string& address, const std::string& interface) {
  const model::Ipv4 old = model::Ipv4::parse(address).value_or(model::Ipv4());
  if (!old || agent::local_address_for(old) == old) return "";
  const Descriptor probe(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request{};
  interface.copy(request.ifr_name, sizeof request.ifr_name - 1);
  if (ioctl(probe.get(), SIOCGIFADDR, &request) != 0) return "";
  sockaddr_in found{};
  std::memcpy(&found, &request.ifr_addr, sizeof found);
  const model::Ipv4 first{ntohl(found.sin_addr.s_addr)};
  // Ignore 169.254.0.0/16: a DHCP client uses such an address only while it has no lease.
  return first == old || first.bits >> 16 == 0xa9fe ? std::string() : first.str();
}

bool follow_interfaces(
    MembershipFile& file,
    const std::function<std::string(const std::string&, const std::string&)>& successor) {
  std::map<std::string, std::string> moves;
  std::map<std::string, std::string> interfaces;
  for (const auto& [address, interface] : file.interfaces) {
    const std::string next = successor(address, interface);
    if (!next.empty()) moves[address] = next;
    interfaces[next.empty() ? address : next] = interface;
  }
  for (std::string* place :
       {&file.listen_address, &file.advertise_address, &file.data_path_address}) {
    const auto moved = moves.find(ipv4_host(*place));
    if (moved != moves.end()) place->replace(0, moved->first.size(), moved->second);
  }
  file.interfaces = std::move(interfaces);
  return !moves.empty();
}

}  // namespace skep::membership
