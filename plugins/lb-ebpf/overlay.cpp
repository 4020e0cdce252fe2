// Attaches the eBPF programs for virtual IPs to tasks' interfaces and to the overlay's VXLAN. Each
// function does all its work in a single visit to one network namespace.
// SPDX-License-Identifier: Apache-2.0
#include "overlay.hpp"

#include <netinet/ether.h>

#include "hooks.hpp"
#include "services.hpp"

namespace skep::lb_ebpf {
namespace {

// Parses a MAC into the form of Device::mac; nullopt if it is invalid.
std::optional<uint64_t> mac_number(const std::string& text) {
  ether_addr mac = {};
  if (ether_aton_r(text.c_str(), &mac) == nullptr) return std::nullopt;
  uint64_t number = 0;
  std::memcpy(&number, &mac, sizeof mac);
  return number;
}

}  // namespace

Overlay::Overlay(const std::string& scope, SharedMaps& maps)
    : trie_(maps.ranges),
      wanted_settings_{.scope = scope_number(scope)},
      settings_("skep_settings", BPF_MAP_TYPE_ARRAY, 1),
      programs_(Programs::Object::overlay, maps,
                {{"settings", settings_.descriptor()},
                 {"task_ports", task_ports_.descriptor()},
                 {"remote_macs", remote_macs_.descriptor()}}) {}

std::map<uint64_t, uint32_t> Overlay::wanted_ports() const {
  std::map<uint64_t, uint32_t> wanted;
  for (const auto& [endpoint, port] : ports_) wanted[port.mac] = port.index;
  if (bridge_mac_) wanted[*bridge_mac_] = 0;
  return wanted;
}

void Overlay::note_neighbours(const sdk::LbEndpoint& endpoint, uint32_t device) {
  if (endpoint.task.empty()) return;
  Ranges ranges = ranges_behind(device);
  while (ranges.size() > kTaskRoutesMax) ranges.erase(ranges.begin());  // the task has added routes
  Neighbours& known = neighbours_[endpoint.endpoint];
  known.owner = task_owner(endpoint.task);
  trie_.replace(known.owner, known.ranges, ranges);
  known.ranges = std::move(ranges);
}

void Overlay::attach(const sdk::LbEndpoint& endpoint) {
  settings_.put(0, wanted_settings_);
  in_namespace(endpoint.netns, [&] {
    const uint32_t device = device_index(endpoint.interface);
    note_neighbours(endpoint, device);
    Hooks hooks;
    // skep_task_out translates a request's virtual IP to a backend, and skep_task_in translates the
    // reply back. Attach skep_task_in first, so that no reply arrives untranslated.
    hooks.attach(device, Direction::ingress, programs_.descriptor("skep_task_in"));
    hooks.attach(device, Direction::egress, programs_.descriptor("skep_task_out"));
    for (const Device& one : hooks.devices()) {
      // Record the task's interface for delivery by MAC, but only if it still has its assigned MAC.
      // A task that took another task's MAC could otherwise receive that task's frames.
      if (one.index != device || one.mac != mac_number(endpoint.mac)) continue;
      ports_[endpoint.endpoint] = {one.mac, one.peer};
      task_ports_.assign(wanted_ports());
      remote_macs_.put(remote_slot(&one.mac), 0);  // The MAC may have been on another node.
    }
  });
}

void Overlay::attach_ingress_tunnel(const sdk::IngressTunnel& ingress_tunnel,
                                    const std::string& endpoint) {
  in_namespace(ingress_tunnel.netns, [&] {
    Hooks hooks;
    const uint32_t tunnel = device_index(ingress_tunnel.device);
    if (std::exchange(wanted_settings_.tunnel_index, tunnel) != tunnel) {
      for (const Device& one : hooks.devices()) {
        if (one.ethernet && !one.subnets.empty()) bridge_mac_ = one.mac;
      }
      task_ports_.assign(wanted_ports());
      settings_.put(0, wanted_settings_);
    }
    hooks.attach(tunnel, Direction::ingress, programs_.descriptor("skep_arrival"));
    if (!ports_.contains(endpoint)) return;
    hooks.attach(ports_.at(endpoint).index, Direction::ingress,
                 programs_.descriptor("skep_departure"));
  });
}

void Overlay::detach_ingress_tunnel(const sdk::IngressTunnel& ingress_tunnel) {
  in_namespace(ingress_tunnel.netns, [&] {
    Hooks hooks;
    for (const Device& one : hooks.devices()) hooks.detach(one.index);
  });
}

void Overlay::forget(const std::string& endpoint) {
  if (const auto gone = neighbours_.extract(endpoint))
    trie_.replace(gone.mapped().owner, gone.mapped().ranges, Ranges());
  ports_.erase(endpoint);
  task_ports_.assign(wanted_ports());
}

void Overlay::compare(const std::optional<sdk::IngressTunnel>& ingress_tunnel,
                      std::vector<std::string>& drift) const {
  if (!settings_.holds(0, wanted_settings_)) drift.push_back("map skep_settings was changed");
  if (task_ports_.entries() != wanted_ports()) drift.push_back("map skep_task_ports was changed");
  for (const auto& [endpoint, known] : neighbours_) {
    if (!trie_.holds(known.owner, known.ranges))
      drift.push_back("map skep_ranges lacks a subnet of endpoint " + endpoint);
  }
  if (!ingress_tunnel) return;
  in_namespace(ingress_tunnel->netns, [&] {
    Hooks hooks;
    const auto expect = [&](uint32_t device, const char* program) {
      if (hooks.runs(device, Direction::ingress, programs_.descriptor(program))) return;
      // Don't report a device that no longer exists: it is normal for a bridge port to disappear
      // along with its task's network namespace.
      if (const auto name = device_name(device))
        drift.push_back("device " + *name + " lacks the program " + program);
    };
    expect(device_index(ingress_tunnel->device), "skep_arrival");
    for (const auto& [endpoint, port] : ports_) expect(port.index, "skep_departure");
  });
}

bool Overlay::is_attached(const sdk::LbEndpoint& endpoint) const {
  bool attached = false;
  in_namespace(endpoint.netns, [&] {
    const uint32_t device = device_index(endpoint.interface);
    Hooks hooks;
    attached = hooks.runs(device, Direction::ingress, programs_.descriptor("skep_task_in")) &&
               hooks.runs(device, Direction::egress, programs_.descriptor("skep_task_out"));
  });
  return attached;
}

void Overlay::detach(const sdk::LbEndpoint& endpoint) {
  in_namespace(endpoint.netns, [&] { Hooks().detach(device_index(endpoint.interface)); });
}

void Overlay::reset(const sdk::LbEndpoint& endpoint, const std::vector<Connection>& connections) {
  std::vector<Connection> own;
  for (const std::string& text : endpoint.addresses) {
    const uint32_t address = ipv4_address(text);
    for (const Connection& connection : connections) {
      if (connection.request.source == address) own.push_back(connection);
    }
  }
  if (!own.empty()) in_namespace(endpoint.netns, [&] { send_resets(own); });
}

}  // namespace skep::lb_ebpf
