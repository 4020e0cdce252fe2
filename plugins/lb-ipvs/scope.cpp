// Applies the host's calls to one scope. The services of one change are merged, so a port may pass
// from one to another without a gap.
// SPDX-License-Identifier: Apache-2.0
#include "scope.hpp"

#include <algorithm>
#include <iterator>

#include "overlay.hpp"

namespace skep::lb_ipvs {
namespace {

bool includes(const Table& whole, const Table& part) {
  return std::ranges::all_of(part, [&](const auto& entry) {
    return whole.contains(entry.first) && whole.at(entry.first) == entry.second;
  });
}

}  // namespace

Scope::Scope(std::filesystem::path file, std::string scheduler)
    : place_{std::move(file)},
      scheduler_(std::move(scheduler)),
      translator_({place_.is_ingress(), scheduler_}) {}

void Scope::set_ingress_tunnel(const sdk::IngressTunnel& ingress_tunnel) {
  const std::string kind = place_.is_ingress() ? "vxlan-external" : "vxlan-bridged";
  if (ingress_tunnel.kind != kind) {
    throw sdk::Failure(SKEP_E_PRECONDITION, "lb-ipvs needs an ingress tunnel of kind " + kind +
                                                ", not " + ingress_tunnel.kind);
  }
  if (!place_.is_ingress() && ingress_tunnel.netns.empty())
    throw sdk::Failure(SKEP_E_PRECONDITION, "lb-ipvs needs an overlay in a namespace of its own");
  if (std::exchange(place_.ingress_tunnel, ingress_tunnel) == ingress_tunnel) return;
  translator_ = Translator({place_.is_ingress(), scheduler_, ingress_tunnel.address});
  for (auto& [id, service] : services_)
    service.entries = translator_.entries_of(service.applied, networks_);
  rebuild();
}

void Scope::attach(const sdk::LbEndpoint& endpoint) {
  const bool has_ipv4 =
      !endpoint.addresses.empty() && endpoint.addresses[0].find(':') == std::string::npos;
  if (place_.is_ingress() && (!has_ipv4 || endpoint.interface.empty())) {
    throw sdk::Failure(SKEP_E_INVALID,
                       "the node's endpoint needs \"interface\" and IPv4 \"addresses\"");
  }
  if (endpoints_.try_emplace(endpoint.endpoint, endpoint).first->second != endpoint) {
    throw sdk::Failure(SKEP_E_EXISTS,
                       "endpoint " + endpoint.endpoint + " is attached with other arguments");
  }
  if (!endpoint.task.empty()) ranges_[endpoint.endpoint] = ranges_behind(endpoint);
  if (place_.is_ingress() && std::exchange(place_.bridge, endpoint) != endpoint) rebuild();
}

void Scope::detach(const std::string& endpoint) {
  endpoints_.erase(endpoint);
  ranges_.erase(endpoint);
  if (!place_.bridge || place_.bridge->endpoint != endpoint) return;
  place_.bridge.reset();
  Director::remove(place_.file);
  rebuild();
}

int64_t Scope::apply(const sdk::LbApply& request) {
  const sdk::LbApply::Step step = request.step(generation_);
  if (step == sdk::LbApply::Step::nothing) return generation_;
  std::set<std::string> gone(request.remove.begin(), request.remove.end());
  if (step == sdk::LbApply::Step::replace) {
    for (const auto& [id, service] : services_) gone.insert(id);
    for (const sdk::LbService& service : request.upsert) gone.erase(service.service);
    director_.reset();
  }
  std::map<std::string, Service> changed;
  std::vector<sdk::LbFailedService> failed;
  for (const sdk::LbService& service : request.upsert) {
    if (gone.contains(service.service)) continue;
    try {
      changed[service.service] = {service, translator_.entries_of(service, networks_)};
    } catch (const sdk::Failure& failure) {
      failed.push_back({service.service, failure.what()});
    }
  }
  applied_ = true;
  replace(std::move(gone), std::move(changed));
  if (!failed.empty()) throw sdk::some_services_failed(failed);
  return generation_ = request.generation;
}

void Scope::replace(std::set<std::string> gone, std::map<std::string, Service> changed) {
  Entries before;
  Entries after;
  for (const auto& [id, service] : changed) {
    gone.insert(id);
    after.add(service.entries);
  }
  for (const std::string& id : gone) {
    if (const auto old = services_.extract(id)) before.add(old.mapped().entries);
  }
  services_.merge(changed);
  for (const auto& [id, service] : services_) {
    for (const Element& element : service.entries.locals) {
      if (before.locals.contains(element)) after.locals.insert(element);  // still needed
    }
  }
  translator_.free_aliases(before, after);
  try {
    if (director_) director_->change(before, after);
  } catch (const sdk::Failure&) {
    director_.reset();  // The cached state was wrong. A persistent error is thrown below.
  }
  if (!director_) rebuild();
}

void Scope::list_networks(TaskNetworks& networks) const {
  for (const auto& [endpoint, cidrs] : ranges_)
    networks[endpoints_.at(endpoint).task].insert(cidrs.begin(), cidrs.end());
}

void Scope::set_networks(TaskNetworks networks) {
  TaskNetworks differing;
  std::set_symmetric_difference(networks_.begin(), networks_.end(), networks.begin(),
                                networks.end(), std::inserter(differing, differing.end()));
  networks_ = std::move(networks);
  std::map<std::string, Service> changed;
  for (const auto& [id, service] : services_) {
    for (const auto& [task, cidrs] : differing) {
      if (!service.entries.servers_by_task.contains(task) || changed.contains(id)) continue;
      changed[id] = {service.applied, translator_.entries_of(service.applied, networks_)};
    }
  }
  if (!changed.empty()) replace({}, std::move(changed));
}

// A backend that is no longer listed needs no work: the kernel has ended its flows.
int64_t Scope::cut(const std::string& task) {
  int64_t count = 0;
  for (const auto& [id, service] : services_) {
    const auto servers = service.entries.servers_by_task.find(task);
    if (servers == service.entries.servers_by_task.end()) continue;
    count += director().cut(service.entries.table, servers->second);
  }
  return count;
}

int64_t Scope::connections(const std::string& service) {
  if (!services_.contains(service)) return 0;
  const Entries& entries = services_.at(service).entries;
  int64_t sum = 0;
  for (const auto& [frontend, settings] : entries.table) {
    for (const auto& [server, count] : director().ipvs().connections(frontend)) sum += count;
  }
  return sum;
}

sdk::LbState Scope::in_force() {
  const Table found = director().ipvs().read();
  sdk::LbState state = {generation_};
  for (const auto& [id, service] : services_) {
    if (includes(found, service.entries.table)) state.services.push_back(service.applied);
  }
  return state;
}

std::vector<std::string> Scope::drift() {
  if (!director_) return {"the IPVS table could not be set up"};
  const Entries all = all_entries();
  std::vector<std::string> sentences = director_->drift(all);
  const Table found = director_->ipvs().read();
  for (const auto& [id, service] : services_) {
    if (!includes(found, service.entries.table))
      sentences.push_back("the IPVS entries of service " + id + " differ");
  }
  if (std::ranges::any_of(found, [&](const auto& one) { return !all.table.contains(one.first); }))
    sentences.push_back("the IPVS table has entries that belong to no service");
  return sentences;
}

std::vector<sdk::LbTableStats> Scope::table_stats(const std::string& id) {
  return director().table_stats(all_entries().table, id);
}

Entries Scope::all_entries() const {
  Entries all;
  for (const auto& [id, service] : services_) all.add(service.entries);
  return all;
}

Director& Scope::director() {
  if (!director_) throw sdk::Failure(SKEP_E_UNAVAILABLE, "the IPVS table could not be set up");
  return *director_;
}

void Scope::rebuild() {
  if (applied_) director_.emplace(place_, all_entries());
}

}  // namespace skep::lb_ipvs
