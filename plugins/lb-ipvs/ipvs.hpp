// Reads and changes the kernel's IPVS table of one network namespace, over generic netlink.
//
// In IPVS's terms, a virtual service matches an address and a port, or a firewall mark. Its real
// servers (backends) are always reached by masquerading. All values are in host byte order.
//
// Throws sdk::Failure. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

struct nl_msg;
struct nl_sock;
struct nlattr;

namespace skep::lb_ipvs {

// What a virtual service matches: either a mark, or a protocol, an address and a port.
struct Frontend {
  uint32_t mark = 0;
  uint16_t protocol = 0;
  uint32_t address = 0;
  uint16_t port = 0;

  auto operator<=>(const Frontend&) const = default;
};

struct RealServer {
  uint32_t address = 0;
  uint16_t port = 0;  // 0: the port that the client asked for

  auto operator<=>(const RealServer&) const = default;
};

struct VirtualService {
  std::string scheduler = {};
  uint32_t persistence_s = 0;                   // never set by this driver; read to detect drift
  std::map<RealServer, uint32_t> weights = {};  // weight 0 keeps flows and takes no new ones

  bool operator==(const VirtualService&) const = default;
};

using Table = std::map<Frontend, VirtualService>;

class Ipvs {
 public:
  struct IdleLimits {
    uint32_t tcp_s = 0;
    uint32_t udp_s = 0;
  };

  // Opens IPVS in the calling thread's namespace. SKEP_E_PRECONDITION if the kernel has no IPVS.
  Ipvs();

  Table read();
  // The established TCP connections of each real server.
  std::map<RealServer, uint32_t> connections(const Frontend& frontend);
  // Changes the kernel's IPVS table from `before` to `after`, leaving equal entries alone. In each
  // virtual service it raises weights before it lowers any, so there is always a server to choose.
  void change(const Table& before, const Table& after);
  // Sets how long an idle flow is kept.
  void set_idle_limits(IdleLimits limits);

 private:
  using Fill = std::function<void(nl_msg*)>;
  using Visit = std::function<void(nlattr* entry)>;

  void change_service(const Frontend& frontend, const VirtualService& before,
                      const VirtualService& after);
  std::map<RealServer, uint32_t> read_servers(const Frontend& frontend, int attribute);
  // Sends a netlink request. If `visit` is given, asks for a dump and calls it for each entry.
  void request(uint8_t command, const std::string& action, const Fill& fill,
               const Visit& visit = {});

  std::unique_ptr<nl_sock, void (*)(nl_sock*)> socket_;
  int family_ = 0;
};

// The flows of the calling thread's namespace that lead to one of these servers.
int64_t count_flows(const std::set<RealServer>& servers);

}  // namespace skep::lb_ipvs
