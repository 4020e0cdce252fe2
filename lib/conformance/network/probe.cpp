// Inspects the kernel's network state for the conformance cases. A socket stays in the namespace
// where it was created, whichever thread uses it. So each socket is created by a thread inside the
// namespace and used from outside.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/network/probe.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <ifaddrs.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <sstream>
#include <utility>

#include "lib/conformance/network/traffic.hpp"

namespace skep::conformance {
namespace {

constexpr int kQuietMs = 300;  // after this much silence, nothing is in flight
constexpr auto kSendInterval = std::chrono::milliseconds(5);

std::string mac_text(const sockaddr_ll& link) {
  std::string text;
  for (int i = 0; i < link.sll_halen; ++i) {
    text += fmt::format("{}{:02x}", i == 0 ? "" : ":", link.sll_addr[i]);
  }
  return text;
}

// Adds the nftables table in one netlink dump message to `found`. Returns false at the dump's end.
bool add_table(const nlmsghdr& message, std::vector<std::string>& found) {
  if (message.nlmsg_type == NLMSG_DONE) return false;
  if (message.nlmsg_type == NLMSG_ERROR) {
    const int error = -static_cast<const nlmsgerr*>(NLMSG_DATA(&message))->error;
    // EINVAL: the kernel has no nftables, and so no tables.
    if (error != EINVAL) found.push_back(fmt::format("no list of tables: {}", strerror(error)));
    return false;
  }
  const auto* const attribute = reinterpret_cast<const nlattr*>(
      static_cast<const char*>(NLMSG_DATA(&message)) + NLMSG_ALIGN(sizeof(nfgenmsg)));
  // The name is the first attribute and is NUL-terminated.
  found.push_back(
      fmt::format("the nftables table {}", reinterpret_cast<const char*>(attribute) + NLA_HDRLEN));
  return true;
}

std::vector<std::string> nftables_tables() {
  std::vector<std::string> found;
  const Socket kernel(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER));
  struct {
    nlmsghdr head;
    nfgenmsg about;
  } const request{{sizeof request, (NFNL_SUBSYS_NFTABLES << 8) | NFT_MSG_GETTABLE,
                   NLM_F_REQUEST | NLM_F_DUMP, 1, 0},
                  {AF_UNSPEC, NFNETLINK_V0, 0}};
  if (kernel.get() < 0 && errno == EPROTONOSUPPORT) return found;  // a kernel without netfilter
  ssize_t size = send(kernel.get(), &request, sizeof request, 0);
  alignas(nlmsghdr) std::array<char, 32 * 1024> answer;
  for (bool more = size > 0; more;) {
    size = recv(kernel.get(), answer.data(), answer.size(), 0);
    more = size > 0;
    auto* message = reinterpret_cast<const nlmsghdr*>(answer.data());
    for (; more && NLMSG_OK(message, size); message = NLMSG_NEXT(message, size)) {
      more = add_table(*message, found);
    }
  }
  if (size < 0) found.push_back(fmt::format("no list of tables: {}", strerror(errno)));
  return found;
}

}  // namespace

std::vector<std::string> made_here() {
  std::vector<std::string> found = nftables_tables();
  const std::vector<InterfaceSeen> interfaces = interfaces_seen();
  if (interfaces.empty()) found.emplace_back("no list of interfaces");  // loopback is always there
  for (const InterfaceSeen& one : interfaces) {
    if (one.name != "lo" && one.name != kLanInterface) found.push_back("the interface " + one.name);
  }
  return found;
}

std::vector<InterfaceSeen> interfaces_seen() {
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) return {};
  std::map<std::string, InterfaceSeen> found;
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next) {
    InterfaceSeen& seen = found[one->ifa_name];
    seen.name = one->ifa_name;
    seen.up = (one->ifa_flags & IFF_UP) != 0;
    if (one->ifa_addr == nullptr) continue;
    if (one->ifa_addr->sa_family == AF_PACKET) {
      seen.mac = mac_text(*reinterpret_cast<const sockaddr_ll*>(one->ifa_addr));
    } else if (one->ifa_addr->sa_family == AF_INET) {
      char text[INET_ADDRSTRLEN] = "";
      inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(one->ifa_addr)->sin_addr, text,
                sizeof text);
      seen.addresses.emplace_back(text);
    }
  }
  freeifaddrs(all);
  std::vector<InterfaceSeen> list;
  for (auto& [name, seen] : found) list.push_back(std::move(seen));
  return list;
}

std::string default_gateway(const std::string& interface) {
  std::ifstream table("/proc/thread-self/net/route");
  std::string line;
  std::getline(table, line);
  while (std::getline(table, line)) {
    std::istringstream words(line);
    std::string name;
    std::string destination;
    std::string gateway;
    words >> name >> destination >> gateway;
    if (name != interface || destination != "00000000") continue;
    const in_addr address{static_cast<in_addr_t>(std::stoul(gateway, nullptr, 16))};
    char text[INET_ADDRSTRLEN] = "";
    inet_ntop(AF_INET, &address, text, sizeof text);
    return text;
  }
  return {};
}

Result<std::unique_ptr<Flow>> Flow::begin(const std::string& from_netns,
                                          const std::string& to_netns, const std::string& address) {
  SKEP_TRY_ASSIGN(Socket receiver, Socket::bound({to_netns, address}, Transport::udp));
  SKEP_TRY_ASSIGN(Socket sender, Socket::bound({from_netns, "0.0.0.0"}, Transport::udp));
  SKEP_TRY(sender.connect_to(address, receiver.port()));
  return std::unique_ptr<Flow>(new Flow(sender.release(), receiver.release()));
}

Flow::Flow(int sender, int receiver) : sender_(sender), receiver_(receiver) {
  sending_ = std::thread([this] {
    while (!ending_) {
      // A datagram that can't be sent counts as lost.
      static_cast<void>(send(sender_, "x", 1, MSG_NOSIGNAL));
      ++sent_;
      std::this_thread::sleep_for(kSendInterval);
    }
  });
  receiving_ = std::thread([this] {
    for (;;) {
      pollfd watched{receiver_, POLLIN, 0};
      if (poll(&watched, 1, kQuietMs) == 0) {
        if (ending_) return;
        continue;
      }
      char byte = 0;
      if (recv(receiver_, &byte, 1, 0) == 1) ++arrived_;
    }
  });
}

Flow::Count Flow::end() {
  ending_ = true;
  if (sending_.joinable()) sending_.join();
  if (receiving_.joinable()) receiving_.join();
  return {sent_, arrived_};
}

Flow::~Flow() {
  end();
  close(sender_);
  close(receiver_);
}

}  // namespace skep::conformance
