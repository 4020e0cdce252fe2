// Each function enters one namespace once.
// SPDX-License-Identifier: Apache-2.0
#include "overlay.hpp"

#include <netinet/ether.h>

#include "hooks.hpp"
#include "services.hpp"

namespace skep::lb_ebpf {
namespace {

// As Device::mac; nullopt if the text is no MAC.
std::optional<uint64_t> mac_number(const std::string& text) {
  ether_addr mac = {};
  if (ether_aton_r(text.c_str(), &mac) == nullptr) return std::nullopt;
  uint64_t number = 0;
  std::memcpy(&number, &mac, sizeof mac);
  return number;
}

}  // namespace

Overlay::Overlay(const std::string& scope, const SharedMaps& maps)
    : settings_("skep_settings", BPF_MAP_TYPE_ARRAY, 1),
      programs_(Programs::Object::overlay, maps,
                {{"settings", settings_.descriptor()},
                 {"task_ports", task_ports_.descriptor()},
                 {"remote_macs", remote_macs_.descriptor()}}) {
  settings_.put(0, {.scope = scope_number(scope)});
}

void Overlay::attach(const sdk::LbEndpoint& endpoint) {
  in_namespace(endpoint.netns, [&] {
    const uint32_t device = device_index(endpoint.interface);
    Hooks hooks;
    // Replies first: no request is translated before its reply can be.
    hooks.attach(device, Direction::ingress, programs_.descriptor("skep_task_in"));
    hooks.attach(device, Direction::egress, programs_.descriptor("skep_task_out"));
    for (const Device& one : hooks.devices()) {
      // A task that has changed its MAC must not get another task's frames.
      if (one.index != device || one.mac != mac_number(endpoint.mac)) continue;
      task_ports_.put(one.mac, one.peer);
      remote_macs_.put(remote_slot(&one.mac), 0);  // It may have been on another node.
      macs_[endpoint.endpoint] = one.mac;
    }
  });
}

void Overlay::attach_fabric(const sdk::LbFabric& fabric, const std::string& endpoint) {
  in_namespace(fabric.netns, [&] {
    Hooks hooks;
    const uint32_t tunnel = device_index(fabric.device);
    settings values = settings_.find(0).value();
    if (std::exchange(values.tunnel_index, tunnel) != tunnel) {
      for (const Device& one : hooks.devices()) {
        if (one.ethernet && !one.addresses.empty()) task_ports_.put(one.mac, 0);
      }
      settings_.put(0, values);
    }
    hooks.attach(tunnel, Direction::ingress, programs_.descriptor("skep_arrival"));
    if (!macs_.contains(endpoint)) return;
    hooks.attach(task_ports_.find(macs_.at(endpoint)).value_or(0), Direction::ingress,
                 programs_.descriptor("skep_departure"));
  });
}

void Overlay::detach_fabric(const sdk::LbFabric& fabric) {
  in_namespace(fabric.netns, [&] {
    Hooks hooks;
    for (const Device& one : hooks.devices()) hooks.detach(one.index);
  });
}

void Overlay::forget(const std::string& endpoint) {
  if (const auto known = macs_.extract(endpoint)) task_ports_.erase(known.mapped());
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
