// Translates a service into kernel entries: virtual services for IPVS, set elements for nftables.
//
//  a published port               a virtual service at the address of the IPVS namespace
//  a virtual IP with ports        a virtual service for each port
//  a virtual IP for all ports     a virtual service for a firewall mark that equals the IP
//
// Behind a published port, a backend's address is meaningful only on its own node. So IPVS knows a
// remote backend by an alias address from 240.0.0.0/8, which two nftables maps translate to its
// node and the ingress tunnel's header. Aliases are hashes, so they are the same after a restart.
//
// No I/O. Throws SKEP_E_INVALID for a service that IPVS can't serve.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "ipvs.hpp"
#include "rules.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ipvs {

inline constexpr const char* kIngressScope = "ingress";

struct Entries {
  Table table;
  Elements frontends;  // steer packets to IPVS
  Elements backends;   // steer packets from IPVS to other nodes
  Elements locals;     // about backends on this node; several services may have the same
  std::map<std::string, std::set<RealServer>> servers_by_task;

  void add(const Entries& other);
};

// For each task, the ranges that it reaches through its overlays, as CIDRs.
using TaskNetworks = std::map<std::string, std::set<std::string>>;

class Translator {
 public:
  struct Options {
    bool ingress = false;
    std::string scheduler;          // IPVS's name for it, such as "rr"
    std::string node_address = {};  // this node's end of the tunnels
  };
  explicit Translator(Options options) : options_(std::move(options)) {}

  Entries entries_of(const sdk::LbService& service, const TaskNetworks& networks = {});
  // Frees the alias addresses of remote backends that `before` uses and `after` doesn't.
  void free_aliases(const Entries& before, const Entries& after);

 private:
  void add_frontend(Entries& entries, const sdk::LbService& service, const Frontend& frontend,
                    const sdk::LbPort& port);
  void add_port(Entries& entries, const sdk::LbService& service, const sdk::LbPort& port);
  void add_locals(Entries& entries, const sdk::LbService& service,
                  const TaskNetworks& networks) const;
  bool is_local(const sdk::LbBackend& backend) const;
  uint32_t alias_of(const std::string& identity);

  Options options_;
  std::map<uint32_t, std::string> aliases_;  // with the identity that each stands for
};

}  // namespace skep::lb_ipvs
