// lb-ipvs: balances published ports and virtual IPs with the kernel's IP Virtual Server.
//
// ingress.hpp and overlay.hpp describe the packet paths, and entries.hpp a service's kernel
// entries. This file keeps the desired state of each scope (ingress, or one overlay). All state
// that packets need is in the kernel, so a driver restart drops no connections. One mutex
// serializes all operations except probe().
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <iterator>
#include <mutex>

#include "director.hpp"
#include "overlay.hpp"
#include "skep/cpp/network.hpp"

namespace skep::lb_ipvs {
namespace {

// The desired services of one scope (ingress, or one overlay), and the Director that keeps them in
// the kernel.
//
// A delta is applied to the driver's cached state. A full list of services, a new ingress tunnel,
// and the first call after a failure rebuild the Director from the kernel's actual state. Nothing
// is touched before the first full list, so an earlier driver's entries serve until then. All
// services of one change are written together, so a port can move between two without a gap.
//
// The methods mirror the operations of skep/lb.h. Throws sdk::Failure. One thread at a time.

class Scope {
 public:
  Scope(std::filesystem::path file, std::string scheduler);

  void set_ingress_tunnel(const sdk::IngressTunnel& ingress_tunnel);
  // Records an endpoint. A task's endpoint needs no change in the kernel, because IPVS already
  // serves the overlay's whole bridge.
  void attach(const sdk::LbEndpoint& endpoint);
  void detach(const std::string& endpoint);
  int64_t apply(const sdk::LbApply& request);
  // Adds to `networks` the address ranges that each attached task reaches through this overlay.
  void list_networks(TaskNetworks& networks) const;
  // Sets the address ranges that this node's tasks reach through their overlays. Only the ingress
  // network needs them: a task's reply to an outside client in such a range would go into the
  // overlay.
  void set_networks(TaskNetworks networks);

  // Whether apply() has received a full list of services. The functions below require that.
  bool applied() const { return applied_; }
  int64_t cut(const std::string& task);
  // Counts the flows to all of a service's backends.
  int64_t connections(const std::string& service);
  sdk::LbState in_force();
  std::vector<std::string> drift();
  std::vector<sdk::LbTableStats> table_stats(const std::string& id);

 private:
  struct Service {
    sdk::LbService applied;
    Entries entries;
  };

  // Removes the services `gone`, and adds or replaces those in `changed`.
  void replace(std::set<std::string> gone, std::map<std::string, Service> changed);
  Entries all_entries() const;
  Director& director();
  void rebuild();

  Director::Place place_;
  std::string scheduler_;
  Translator translator_;
  std::map<std::string, sdk::LbEndpoint> endpoints_;
  std::map<std::string, std::set<std::string>> ranges_;  // behind each endpoint of a task
  TaskNetworks networks_;
  std::map<std::string, Service> services_;
  bool applied_ = false;
  int64_t generation_ = 0;
  std::optional<Director> director_;  // none while the kernel's state is unknown
};

bool includes(const Table& whole, const Table& part) {
  return std::ranges::all_of(part, [&](const auto& entry) {
    return whole.contains(entry.first) && whole.at(entry.first) == entry.second;
  });
}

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

// Ends the flows to a task. Removed backends are skipped: the kernel has already ended their flows.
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

// --- The driver: its configuration schema, and the operations that the plugin host calls.

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "scheduler": {"enum": ["rr", "lc", "sh"], "default": "rr",
                  "description": "round robin, fewest connections, or a hash of the client's address"}
  }
})";

class IpvsBalancer final : public sdk::BalancerDriver {
 public:
  sdk::BalancerCapabilities capabilities() override {
    return {.ingress = true,
            .east_west = true,
            .protocols = {"tcp", "udp"},
            .keep_source = true,
            .draining = true,
            .needs_ingress_tunnel = true,
            .port_addresses = true,
            .allow_lists = true,
            .common_tunnel = true,
            .firewall = true};
  }

  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    scheduler_ = config.text("scheduler", "rr");
    if (!std::set<std::string>{"rr", "lc", "sh"}.contains(scheduler_))
      throw sdk::Failure(SKEP_E_INVALID, "\"scheduler\" must be rr, lc or sh");
    run_dir_ = place.run_dir;
  }

  sdk::Health probe() override {
    try {
      if (!kernel_fits_) Ipvs();
    } catch (const sdk::Failure& failure) {
      return sdk::Health::broken(failure.what());
    }
    kernel_fits_ = true;
    return {};
  }

  void restore_done(const std::vector<std::string>& ids) override {
    const std::scoped_lock lock(mutex_);
    std::set<std::filesystem::path> files(std::filesystem::directory_iterator(run_dir_), {});
    for (const std::string& id : ids) files.erase(file_of(id));
    for (const auto& [id, scope] : scopes_) files.erase(file_of(id));
    for (const std::filesystem::path& file : files) {
      const std::string name = file.filename();
      if (name == kIngressScope || name.starts_with(kOverlayPrefix)) Director::remove(file);
    }
  }

  void ingress_tunnel_set(const std::string& id,
                          const sdk::IngressTunnel& ingress_tunnel) override {
    const std::scoped_lock lock(mutex_);
    scope(id).set_ingress_tunnel(ingress_tunnel);
  }

  void endpoint_attach(const sdk::LbEndpoint& endpoint) override {
    const std::scoped_lock lock(mutex_);
    scope(endpoint.scope).attach(endpoint);
    share_networks();
  }

  void endpoint_detach(const std::string& id, const std::string& endpoint) override {
    const std::scoped_lock lock(mutex_);
    if (scopes_.contains(id)) scope(id).detach(endpoint);
    share_networks();
  }

  int64_t apply(const sdk::LbApply& request) override {
    const std::scoped_lock lock(mutex_);
    return scope(request.scope).apply(request);
  }

  int64_t cut(const std::string& id, const std::string& task) override {
    const std::scoped_lock lock(mutex_);
    return is_applied(id) ? scope(id).cut(task) : 0;
  }

  sdk::LbState dump(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    return applied_scope(id).in_force();
  }

  std::vector<std::string> check(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    return applied_scope(id).drift();
  }

  std::vector<sdk::LbServiceStats> stats(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    std::vector<sdk::LbServiceStats> all;
    for (const sdk::LbService& one : applied_scope(id).in_force().services)
      all.push_back({.service = one.service, .connections = scope(id).connections(one.service)});
    return all;
  }

  std::vector<sdk::LbTableStats> table_stats(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    return applied_scope(id).table_stats(id);
  }

  void release(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    scopes_.erase(id);
    Director::remove(file_of(id));
    share_networks();
  }

 private:
  static constexpr const char* kOverlayPrefix = "net";

  std::filesystem::path file_of(const std::string& id) const {
    return run_dir_ / (id == kIngressScope ? id : sdk::interface_name(kOverlayPrefix, id));
  }

  Scope& scope(const std::string& id) {
    return scopes_.try_emplace(id, file_of(id), scheduler_).first->second;
  }

  // Tells the ingress network's balancer which overlay subnets each task can reach. If that
  // balancer doesn't exist yet, it will still get the list in time: it serves no traffic until its
  // endpoint is attached, and attaching calls this function.
  void share_networks() {
    if (!scopes_.contains(kIngressScope)) return;
    TaskNetworks networks;
    for (const auto& [id, one] : scopes_) one.list_networks(networks);
    scope(kIngressScope).set_networks(std::move(networks));
  }

  bool is_applied(const std::string& id) const {
    return scopes_.contains(id) && scopes_.at(id).applied();
  }

  Scope& applied_scope(const std::string& id) {
    if (!is_applied(id)) throw sdk::Failure(SKEP_E_NOTFOUND, "nothing was applied to scope " + id);
    return scope(id);
  }

  std::string scheduler_;
  std::filesystem::path run_dir_;
  std::atomic<bool> kernel_fits_ = false;
  std::mutex mutex_;
  std::map<std::string, Scope> scopes_;
};

}  // namespace
}  // namespace skep::lb_ipvs

SKEP_PLUGIN(skep::lb_ipvs::IpvsBalancer, "lb-ipvs", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::lb_ipvs::kConfigSchema);
