// Attaches eBPF programs to the traffic control (tc) hooks of the devices in a network namespace.
//
// Our tc filter has a fixed priority and handle. So attaching replaces an earlier driver's program
// atomically, detaching needs no saved state, and other software's filters are left alone. Classic
// filters are used because tcx needs Linux 6.6 and was hardly faster.
//
// A Hooks object is used on one thread, and works in that thread's namespace.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "system.hpp"

struct nl_sock;

namespace skep::lb_ebpf {

enum class Direction { ingress, egress };

struct Device {
  uint32_t index = 0;
  bool ethernet = false;
  Ranges subnets;     // of its IPv4 addresses
  uint64_t mac = 0;   // its bytes, padded with zeros
  uint32_t peer = 0;  // of a veth: the other end's index in its own namespace
  uint32_t mtu = 0;
  uint32_t udp_port = 0;        // of a VXLAN
  bool drivers_bridge = false;  // a bridge that one of skep's network drivers has made
};

// The addresses that are local in the thread's namespace, including those that only a route makes
// local.
Ranges local_ranges();
// The destinations of the main table's routes through a device.
Ranges ranges_behind(uint32_t device);

class Hooks {
 public:
  Hooks();

  std::vector<Device> devices();
  // Attaches `program` to the device's tc hook. Idempotent. SKEP_E_NOTFOUND if the device is gone.
  void attach(uint32_t device, Direction direction, int program);
  // Whether exactly this eBPF program is attached to the device's tc hook for `direction`.
  bool runs(uint32_t device, Direction direction, int program);
  // Removes this driver's tc filters from the device. Also removes the device's clsact qdisc,
  // unless another program has filters there.
  void detach(uint32_t device);

 private:
  struct Filters {
    bool ours = false;
    bool others = false;
  };
  Filters filters(uint32_t device, Direction direction);

  std::unique_ptr<nl_sock, void (*)(nl_sock*)> socket_;
};

}  // namespace skep::lb_ebpf
