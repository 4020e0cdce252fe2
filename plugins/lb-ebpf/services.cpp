// Translates services into map entries, and writes them. All ids are hashes of names, so a
// restarted driver computes the same ids that the flow tables hold.
// SPDX-License-Identifier: Apache-2.0
#include "services.hpp"

#include <arpa/inet.h>
#include <netinet/ether.h>

#include <algorithm>
#include <array>
#include <bit>
#include <set>
#include <tuple>

#include "maglev.hpp"

namespace skep::lb_ebpf {
namespace {

static_assert(kSmallTableSlots == page_slots, "a small table changes in one atomic step");

// The maximum number of removed backends to remember until the `cut` operation ends their flows.
// The plugin host normally calls `cut` at once; this limit bounds the memory if it never does.
constexpr size_t kAwaitingCutMax = 4'096;
// The connection count given to a backend whose real count is unknown, as when flows survive a
// driver restart. It is so large that it never drops to 0, so the backend never looks idle.
constexpr int64_t kConnectionsUnknown = int64_t{1} << 40;

uint16_t network_port(int64_t port) {
  return htons(static_cast<uint16_t>(port));
}

uint16_t protocol_number(const sdk::LbPort& port) {
  return port.protocol == "tcp" ? IPPROTO_TCP : IPPROTO_UDP;
}

uint32_t backend_id(const sdk::LbBackend& listed) {
  return std::max(1u, static_cast<uint32_t>(stable_hash(listed.task + " " + listed.address)));
}

backend backend_value(const sdk::LbBackend& listed) {
  backend value = {.address = ipv4_address(listed.address),
                   .node = listed.node_address.empty() ? 0 : ipv4_address(listed.node_address),
                   .mac = {0x02, 0x42},
                   .id = backend_id(listed)};
  if (listed.mac.empty()) {
    std::memcpy(value.mac + 2, &value.address, sizeof value.address);
  } else if (ether_addr mac = {}; ether_aton_r(listed.mac.c_str(), &mac) != nullptr) {
    std::memcpy(value.mac, &mac, sizeof value.mac);
  } else {
    throw sdk::Failure(SKEP_E_INVALID, "\"" + listed.mac + "\" is not a MAC address");
  }
  return value;
}

bool same_backend(const std::optional<backend>& found, const backend& wanted) {
  return found && std::memcmp(&*found, &wanted, offsetof(backend, connections)) == 0;
}

void check_supported(const sdk::LbService& service, int64_t port_max) {
  const auto refuse_if = [](bool asked, const char* what) {
    if (asked) throw sdk::Failure(SKEP_E_INVALID, std::string("lb-ebpf doesn't support ") + what);
  };
  refuse_if(!service.allow.empty() && !service.vips.empty(), "allowed clients of a virtual IP");
  refuse_if(service.backends.size() > kLargeTableSlots, "that many backends");
  for (const sdk::LbPort& port : service.ports) {
    refuse_if(port.published > port_max,
              "published ports from 32768 up without access to conntrack (Linux 6.0 with BTF)");
  }
}

}  // namespace

uint32_t scope_number(const std::string& scope) {
  return static_cast<uint32_t>(stable_hash(scope));
}

uint64_t task_owner(const std::string& task) {
  return stable_hash("task " + task);
}

frontend Services::add_table(Entries& entries, uint64_t table, std::vector<uint32_t> backends) {
  const std::vector<uint32_t> slots = maglev_table(std::move(backends));
  for (size_t at = 0; at < slots.size(); at += page_slots) {
    std::copy_n(&slots[at], std::min<size_t>(page_slots, slots.size() - at),
                entries.pages[{table, at / page_slots}].backends);
  }
  return {.service = entries.id, .table = table, .slots = static_cast<uint32_t>(slots.size())};
}

std::vector<std::pair<frontend_key, frontend>> Services::add_ports(
    Entries& entries, const std::vector<uint32_t>& active, const frontend& shared) {
  std::vector<const sdk::LbBackend*> different;
  for (const sdk::LbBackend& listed : entries.applied.backends) {
    if (!listed.targets.empty()) different.push_back(&listed);
  }
  std::map<std::set<uint32_t>, frontend> tables = {{{}, shared}};  // by the backends left out
  std::vector<std::pair<frontend_key, frontend>> ports;
  for (const sdk::LbPort& port : entries.applied.ports) {
    const uint16_t protocol = protocol_number(port);
    const frontend_key key = {.port = network_port(port.published), .protocol = protocol};
    std::set<uint32_t> left_out;
    bool own_targets = false;
    for (const sdk::LbBackend* listed : different) {
      const int64_t target = target_of(*listed, port);
      const uint32_t id = backend_id(*listed);
      if (target == 0) left_out.insert(id);
      if (target == port.target || (target == 0 && protocol == IPPROTO_TCP)) continue;
      own_targets = true;
      entries.backends[own_target_id(id, key.port, protocol)] = {listed->task,
                                                                 {.port = network_port(target)}};
    }
    if (!tables.contains(left_out)) {
      std::vector<uint32_t> rest = active;
      std::erase_if(rest, [&](uint32_t id) { return left_out.contains(id); });
      tables[left_out] =
          add_table(entries, entries.id ^ own_target_id(0, key.port, protocol), std::move(rest));
    }
    frontend& value = ports.emplace_back(key, tables.at(left_out)).second;
    value.own_targets = own_targets;
    value.limited = entries.allowed.empty() ? 0 : 1;
    value.heeds_firewall = entries.applied.heeds_firewall;
    value.target = network_port(port.target);
    if (!port.address.empty()) value.address = ipv4_address(port.address);
  }
  return ports;
}

void Services::add_targets(Entries& entries, const Node& node) {
  const sdk::LbService& service = entries.applied;
  for (const sdk::LbBackend& listed : service.backends) {
    if (!listed.node_address.empty() && listed.node_address != node.address) continue;
    const uint32_t address = ipv4_address(listed.address);
    const uint64_t owner = task_owner(listed.task);
    for (const std::vector<sdk::LbPort>* ports : {&service.ports, &service.closed_ports}) {
      for (const sdk::LbPort& port : *ports) {
        target_key key = {address, network_port(target_of(listed, port)), protocol_number(port)};
        if (!port.address.empty()) key.protocol += node_only;
        if (key.port != 0) entries.targets[std::bit_cast<uint64_t>(key)] = owner;
      }
    }
  }
}

std::map<uint64_t, uint64_t> Services::all_targets() const {
  std::map<uint64_t, uint64_t> all;
  for (const auto& [id, entries] : services_)
    all.insert(entries.targets.begin(), entries.targets.end());
  return all;
}

Services::Entries Services::entries_of(const sdk::LbService& service, const Node& node) const {
  check_supported(service, node.port_max);
  Entries entries = {service, stable_hash(scope_ + " " + service.service)};
  for (const std::string& cidr : service.allow) entries.allowed.insert(ipv4_range(cidr));
  std::vector<uint32_t> active;
  for (const sdk::LbBackend& listed : service.backends) {
    const uint32_t id = backend_id(listed);
    const bool added =
        entries.backends.emplace(id, Member{listed.task, backend_value(listed)}).second;
    if (added && !listed.draining) active.push_back(id);
  }
  frontend shared = add_table(entries, entries.id, active);
  const auto ports = add_ports(entries, active, shared);
  const uint32_t scope = scope_number(scope_);
  const auto add_address = [&](uint32_t address) {
    for (const auto& [key, value] : ports)
      entries.frontends.push_back({{scope, address, key.port, key.protocol}, value});
  };
  if (scope_ == kIngressScope) {
    add_targets(entries, node);
    add_address(INADDR_ANY);
    for (const sdk::LbPort& port : service.ports) {
      const uint16_t protocol = protocol_number(port);
      for (const std::string& address : port.except) {
        const frontend_key key = {scope, ipv4_address(address), network_port(port.published),
                                  protocol};
        entries.frontends.insert(entries.frontends.begin(),
                                 {key, shared});  // before the port opens
      }
    }
    return entries;
  }
  shared.by_port = !ports.empty();
  for (const std::string& vip : service.vips) {
    const uint32_t address = ipv4_address(vip);
    add_address(address);
    entries.frontends.push_back({{scope, address}, shared});
  }
  return entries;
}

std::vector<sdk::LbFailedService> Services::apply(const sdk::LbApply& request, const Node& node) {
  const sdk::LbApply::Step step = request.step(generation_);
  if (step == sdk::LbApply::Step::nothing) return {};
  std::set<std::string> gone(request.remove.begin(), request.remove.end());
  if (step == sdk::LbApply::Step::replace) {
    for (const auto& [id, entries] : services_) gone.insert(id);
    for (const sdk::LbService& service : request.upsert) gone.erase(service.service);
  }
  std::vector<sdk::LbFailedService> failed;
  for (const sdk::LbService& service : request.upsert) {
    try {
      upsert(entries_of(service, node));
    } catch (const sdk::Failure& failure) {
      failed.push_back({service.service, failure.what()});
    }
  }
  for (const std::string& service : gone) remove(service);
  if (step == sdk::LbApply::Step::replace) {
    for (const frontend_key& key : orphan_frontends()) maps_.frontends.erase(key);
  }
  if (scope_ == kIngressScope) {
    std::map<uint64_t, uint64_t> targets = all_targets();
    if (step == sdk::LbApply::Step::replace || targets != targets_) maps_.targets.assign(targets);
    targets_ = std::move(targets);
  }
  if (failed.empty()) generation_ = request.generation;
  return failed;
}

void Services::upsert(Entries next) {
  const std::string service = next.applied.service;
  const auto [place, added] = services_.try_emplace(service);
  Entries& present = place->second;
  if (added) present.id = next.id;
  try {
    write(next, present);
  } catch (const sdk::Failure&) {  // A map is full: the service stays as it was.
    write(present, present);
    erase(next, present);
    if (added) services_.erase(place);
    throw;
  }
  erase(present, next);
  present = std::move(next);
}

void Services::write(const Entries& entries, const Entries& before) {
  for (const auto& [id, member] : entries.backends) {
    const std::optional<backend> found = maps_.backends.find({entries.id, id});
    if (same_backend(found, member.value)) continue;
    backend value = member.value;
    if (found || before.backends.contains(id) || (maps_.adopted && generation_ == 0))
      value.connections = kConnectionsUnknown;
    maps_.backends.put({entries.id, id}, value);
  }
  maps_.ranges.replace(entries.id, Ranges(), entries.allowed);
  for (const auto& [key, page] : entries.pages) maps_.pages.put({key.first, key.second}, page);
  for (const auto& [key, value] : entries.frontends) maps_.frontends.put(key, value);
}

void Services::erase(const Entries& stale, const Entries& kept) {
  for (const auto& entry : stale.frontends) {
    const bool stays = std::ranges::any_of(kept.frontends, [&](const auto& other) {
      return std::memcmp(&other.first, &entry.first, sizeof entry.first) == 0;
    });
    // Erase the entry for this published port or virtual IP only if it still has the value that
    // this service wrote. Another service may have taken over the port or address.
    if (!stays && maps_.frontends.holds(entry.first, entry.second))
      maps_.frontends.erase(entry.first);
  }
  maps_.ranges.replace(stale.id, stale.allowed, kept.allowed);
  for (const auto& [key, page] : stale.pages) {
    if (!kept.pages.contains(key)) maps_.pages.erase({key.first, key.second});
  }
  for (const auto& [id, member] : stale.backends) {
    if (kept.backends.contains(id)) continue;
    const backend_key key = {stale.id, id};
    const std::optional<backend> found = maps_.backends.find(key);
    maps_.backends.erase(key);
    if (found && found->connections != 0) awaiting_cut_.emplace_back(member.task, key);
    if (awaiting_cut_.size() > kAwaitingCutMax) awaiting_cut_.pop_front();
  }
}

void Services::remove(const std::string& service) {
  if (const auto removed = services_.extract(service)) erase(removed.mapped(), {});
}

void Services::clear() {
  for (const auto& [id, entries] : services_) erase(entries, {});
  services_.clear();
  if (scope_ == kIngressScope) maps_.targets.assign({});
  targets_.clear();
}

std::vector<sdk::LbServiceStats> Services::stats(const FlowTables& flows) const {
  std::map<uint64_t, int64_t> open;
  for (const auto* table : {&flows.open, &flows.excess}) {
    table->for_each([&](const flow_key& key, const flow_state& state) {
      if (key.kind == flow_choice) ++open[state.choice.service];
    });
  }
  std::vector<sdk::LbServiceStats> all;
  for (const auto& [service, entries] : services_)
    all.push_back({.service = service, .connections = open[entries.id]});
  return all;
}

std::vector<backend_key> Services::take_backends(const std::string& task) {
  std::vector<backend_key> keys;
  for (const auto& [owner, key] : awaiting_cut_) {
    if (owner == task) keys.push_back(key);
  }
  std::erase_if(awaiting_cut_, [&](const auto& entry) { return entry.first == task; });
  for (const auto& [service, entries] : services_) {
    for (const auto& [id, member] : entries.backends) {
      if (member.task == task) keys.push_back({entries.id, id});
    }
  }
  return keys;
}

std::optional<std::string> Services::damaged_map(const Entries& entries) const {
  for (const auto& [id, member] : entries.backends) {
    if (!same_backend(maps_.backends.find({entries.id, id}), member.value)) return "skep_backends";
  }
  for (const auto& [key, page] : entries.pages) {
    if (!maps_.pages.holds({key.first, key.second}, page)) return "skep_pages";
  }
  for (const auto& [key, value] : entries.frontends) {
    if (!maps_.frontends.holds(key, value)) return "skep_frontends";
  }
  if (!maps_.ranges.holds(entries.id, entries.allowed)) return "skep_ranges";
  return std::nullopt;
}

std::vector<frontend_key> Services::orphan_frontends() const {
  std::set<std::tuple<uint32_t, uint16_t, uint16_t>> wanted;
  for (const auto& [id, entries] : services_) {
    for (const auto& [key, value] : entries.frontends)
      wanted.emplace(key.address, key.port, key.protocol);
  }
  const uint32_t scope = scope_number(scope_);
  std::vector<frontend_key> orphans;
  maps_.frontends.for_each([&](const frontend_key& key, const frontend&) {
    if (key.scope == scope && !wanted.contains({key.address, key.port, key.protocol}))
      orphans.push_back(key);
  });
  return orphans;
}

std::vector<sdk::LbService> Services::in_force() const {
  std::vector<sdk::LbService> services;
  for (const auto& [id, entries] : services_) {
    if (!damaged_map(entries)) services.push_back(entries.applied);
  }
  return services;
}

std::vector<std::string> Services::drift() const {
  std::vector<std::string> sentences;
  for (const auto& [id, entries] : services_) {
    if (const auto map = damaged_map(entries))
      sentences.push_back("map " + *map + " has missing or wrong entries for service " + id);
  }
  if (scope_ == kIngressScope && maps_.targets.entries() != targets_)
    sentences.push_back("map skep_targets was changed");
  for (const frontend_key& key : orphan_frontends()) {
    std::array<char, INET_ADDRSTRLEN> text{};
    const std::string address = inet_ntop(AF_INET, &key.address, text.data(), text.size());
    sentences.push_back("entry " + address + ":" + std::to_string(ntohs(key.port)) +
                        " of map skep_frontends belongs to no service");
  }
  return sentences;
}

}  // namespace skep::lb_ebpf
