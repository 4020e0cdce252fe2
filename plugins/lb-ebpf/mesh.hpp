// Attaches the eBPF programs for published ports (bpf/mesh.c) to the node's devices: loopback, the
// containers' bridge, the ingress tunnel, and every other device that has an IPv4 address. A thread
// then tracks changes to the node's addresses and local routes.
//
// The programs pass two sorts of packets through loopback: replies to the node's own processes,
// with a local source, and datagrams that need fragmenting, with any source. So the sysctls
// route_localnet, accept_local and a loose rp_filter are set, for loopback only, until detach().
//
// One nftables chain returns the packets that have passed the node's firewall to the programs.
//
// Destroying a Mesh leaves everything attached.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <mutex>
#include <thread>

#include "hooks.hpp"
#include "programs.hpp"
#include "sdk/net/nftables.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ebpf {

class Mesh {
 public:
  struct Options {
    std::filesystem::path run_dir;
    bool conntrack = true;                         // used if the kernel offers it
    std::function<void(const std::string&)> warn;  // called on any thread
  };

  // Loads the programs, and attaches nothing yet. `maps` must outlive this object.
  Mesh(SharedMaps& maps, Options options);
  ~Mesh();

  // Attaches the eBPF programs to the node's devices. Replaces programs left by an earlier run of
  // the driver, and repairs any drift. Idempotent.
  void attach(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge);
  // Detaches the eBPF programs that attach() installed, in this or an earlier run of the driver.
  // Requires: no Mesh exists.
  static void detach(const std::filesystem::path& run_dir);

  // The highest port that may be published. Without conntrack, ephemeral ports are excluded: the
  // replies to containers' outgoing connections arrive on those ports, and would be mistaken for
  // requests to a published port.
  int64_t port_max() const;
  // Checks that the kernel is still as attach() set it up. Returns a message for each missing eBPF
  // program, and each changed map, sysctl and rule.
  std::vector<std::string> drift();

 private:
  struct Placement {
    uint32_t device;
    Direction direction;
    const char* program;
  };
  Programs load();
  std::vector<Placement> placements(const std::vector<Device>& devices) const;
  void reconcile_devices();
  void follow_addresses();

  SharedMaps& maps_;
  Options options_;
  Map<uint32_t, settings> settings_;
  RangeTrie addresses_;
  Map<uint32_t, uint8_t> links_;
  Programs programs_;
  Descriptor address_events_;
  Descriptor stop_;
  std::mutex mutex_;              // held while the devices are read or changed
  std::optional<settings> node_;  // set by attach()
  Ranges local_ranges_;
  Ranges bridge_ranges_;
  std::map<uint32_t, uint8_t> wanted_links_;
  net::Nftables nftables_;
  std::string rules_;  // as the kernel listed them
  std::thread follower_;
};

}  // namespace skep::lb_ebpf
