// Passes the list of published ports to ports::Reservations, which binds sockets to reserve them.
// That runs on another thread, so it is skipped in the usual case that the list hasn't changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/reserved_ports.hpp"

#include <algorithm>
#include <utility>

#include "core/rules/network_attachments.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

std::set<model::Port> taken_beyond_loopback(const ports::Taken& taken) {
  const auto reachable = [](model::Ipv4 address) { return address.bits >> 24 != 127; };
  std::set<model::Port> found;
  for (const auto& [port, addresses] : taken) {
    if (std::ranges::any_of(addresses, reachable)) found.insert(port);
  }
  return found;
}

boost::asio::awaitable<bool> ReservedPorts::reserve(ports::WantedPorts wanted) {
  wanted.insert(restored_.begin(), restored_.end());
  if (wanted_ == wanted && (settled() || base::mono_time() < next_look_)) co_return false;
  wanted_ = wanted;
  next_look_ = base::mono_time() + kLookPeriod;
  Result<ports::Reserved> now = co_await sockets_->apply(std::move(wanted));
  if (!now) {
    if (settled()) base::log_warning("agent", "reserving ports: " + now.error().message);
    reserved_.settled = false;
    co_return false;
  }
  const ports::Reserved before = std::exchange(reserved_, std::move(*now));
  co_return before.yielded != reserved_.yielded;
}

// Returns the ports to reserve at the next boot. Leaves out any port that another program had bound
// before skep, so that the program can bind it again after the reboot.
model::Labels ReservedPorts::to_store() const {
  model::Labels stored;
  if (!wanted_) return stored;
  for (const auto& [port, one] : *wanted_) {
    if (!yielded().contains(port)) stored[model::port_text(port)] = one.address.str();
  }
  return stored;
}

boost::asio::awaitable<void> ReservedPorts::restore(model::Labels stored) {
  ports::WantedPorts wanted;
  for (const auto& [text, address] : stored) {
    const model::Port port = model::parse_port_text(text).value_or(model::Port());
    wanted[port].address = model::Ipv4::parse(address).value_or(model::Ipv4());
    wanted[port].ipv6_clients.clear();
  }
  restored_ = wanted;
  if (!wanted.empty()) co_await reserve(std::move(wanted));
}

std::set<model::Port> ReservedPorts::closed(model::Ipv4 address) const {
  std::set<model::Port> found;
  for (const auto& [port, addresses] : yielded()) {
    if (addresses.contains(model::Ipv4()) || addresses.contains(address)) found.insert(port);
  }
  return found;
}

void ReservedPorts::add_exceptions(drivers::LbService& service) const {
  for (drivers::LbPort& port : service.ports) {
    const model::Port own{static_cast<uint16_t>(port.published), port.protocol == "tcp"
                                                                     ? model::PortProtocol::tcp
                                                                     : model::PortProtocol::udp};
    const auto found = yielded().find(own);
    if (found == yielded().end()) continue;
    for (const model::Ipv4 address : found->second) port.except.push_back(address.str());
  }
}

}  // namespace skep::agent
