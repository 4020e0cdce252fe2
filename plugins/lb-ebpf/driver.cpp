// lb-ebpf: balances published ports and virtual IPs with eBPF programs at tc hooks.
//
// bpf/mesh.c and bpf/overlay.c describe the packet paths, services.hpp the maps. This file attaches
// the programs of a scope (ingress, or one overlay) only once it has the full list of its services.
// After a restart, the previous driver's programs serve from their own maps until then. The new
// programs take over their flow tables, so a restart or an upgrade drops no connections.
//
// Maps are created by the first apply() and freed when the last scope is released. One mutex
// serializes all operations except probe().
// SPDX-License-Identifier: Apache-2.0
#include <memory>
#include <mutex>

#include "maglev.hpp"
#include "mesh.hpp"
#include "overlay.hpp"
#include "resets.hpp"
#include "services.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ebpf {
namespace {

using sdk::Failure;

constexpr int64_t kFlowsDefault = 65'536;
constexpr int64_t kFlowsMin = 1'024;
constexpr int64_t kFlowsLimit = 16'777'216;

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "flows": {"type": "integer", "default": 65536, "minimum": 1024, "maximum": 16777216,
              "description": "entries for open connections, 210 bytes each, once for published ports and once for overlays; a connection takes 1 to 3"},
    "conntrack": {"type": "boolean", "default": true,
                  "description": "use conntrack if the kernel offers it; needed for ports from 32768 up"}
  }
})";

struct Scope {
  std::map<std::string, sdk::LbEndpoint> endpoints;
  std::unique_ptr<Services> services;  // set by the first full state
  std::unique_ptr<Overlay> overlay;    // for a network, once it has services and a task
  std::optional<sdk::IngressTunnel> ingress_tunnel;  // a network works without one
  std::unique_ptr<Mesh> mesh;                        // for ingress
};

// Whether this is a task's endpoint in an overlay. An endpoint without a namespace doesn't count:
// it has no interface to attach programs to, and check() reports it.
bool is_task(const sdk::LbEndpoint& endpoint) {
  return endpoint.scope != kIngressScope && !endpoint.netns.empty();
}

class EbpfBalancer final : public sdk::BalancerDriver {
 public:
  sdk::BalancerCapabilities capabilities() override {
    return {.ingress = true,
            .east_west = true,
            .protocols = {"tcp", "udp"},
            .keep_source = true,
            .draining = true,
            .needs_ingress_tunnel = true,
            .max_backends = kLargeTableSlots,
            .port_addresses = true,
            .allow_lists = true,
            .common_tunnel = true,
            .firewall = true};
  }

  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    flows_max_ = static_cast<uint32_t>(
        config.integer_within("flows", kFlowsDefault, kFlowsMin, kFlowsLimit));
    options_ = {place.run_dir, config.boolean("conntrack", true),
                [this](const std::string& text) { log(SKEP_LOG_WARNING, text); }};
  }

  sdk::Health probe() override {
    if (kernel_fits_) return {};
    if (const auto missing = missing_kernel_feature()) return sdk::Health::broken(*missing);
    kernel_fits_ = true;
    return {};
  }

  // After a driver restart, notes that the network `id` (ingress, or one overlay) still exists. The
  // eBPF flow tables are freed when `scopes_` is empty, so this empty entry keeps them until the
  // network's services arrive.
  void restore(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    scopes_.try_emplace(id);
  }

  void restore_done(const std::vector<std::string>& ids) override {
    const std::scoped_lock lock(mutex_);
    std::erase_if(scopes_, [](const auto& entry) {
      return !entry.second.services && !entry.second.ingress_tunnel &&
             entry.second.endpoints.empty();
    });
    for (const std::string& id : ids) scopes_.try_emplace(id);
    if (!scopes_.contains(kIngressScope)) Mesh::detach(options_.run_dir);
    free_unused_maps();
  }

  void ingress_tunnel_set(const std::string& id,
                          const sdk::IngressTunnel& ingress_tunnel) override {
    if (id != kIngressScope && ingress_tunnel.kind != "vxlan-bridged") return;
    if (id == kIngressScope && ingress_tunnel.kind != "vxlan-external") {
      throw Failure(
          SKEP_E_PRECONDITION,
          "lb-ebpf needs an ingress tunnel of kind vxlan-external, not " + ingress_tunnel.kind);
    }
    const std::scoped_lock lock(mutex_);
    Scope& scope = scopes_[id];
    scope.ingress_tunnel = ingress_tunnel;
    attach_all(scope);
  }

  void endpoint_attach(const sdk::LbEndpoint& endpoint) override {
    for (const std::string& address : endpoint.addresses) ipv4_address(address);
    const bool has_device = is_task(endpoint) || endpoint.scope == kIngressScope;
    if (has_device && (endpoint.interface.empty() || endpoint.addresses.empty())) {
      throw Failure(SKEP_E_INVALID,
                    "endpoint " + endpoint.endpoint + " needs an \"interface\" and \"addresses\"");
    }
    const std::scoped_lock lock(mutex_);
    Scope& scope = scopes_[endpoint.scope];
    const auto known = scope.endpoints.find(endpoint.endpoint);
    if (known != scope.endpoints.end() && known->second != endpoint) {
      throw Failure(SKEP_E_EXISTS,
                    "endpoint " + endpoint.endpoint + " is attached with other arguments");
    }
    try {
      attach(scope, endpoint);
    } catch (const Failure&) {  // skepd won't detach an endpoint that failed to attach.
      if (scope.overlay && known == scope.endpoints.end()) scope.overlay->forget(endpoint.endpoint);
      throw;
    }
    scope.endpoints.emplace(endpoint.endpoint, endpoint);
  }

  void endpoint_detach(const std::string& id, const std::string& endpoint) override {
    std::unique_lock lock(mutex_);
    Scope& scope = known_scope(id);
    const auto removed = scope.endpoints.extract(endpoint);
    if (!removed) return;
    if (scope.overlay) scope.overlay->forget(endpoint);
    if (id == kIngressScope) {
      scope.mesh.reset();
      Mesh::detach(options_.run_dir);
    }
    lock.unlock();  // Detaching is slow: the kernel waits for packets in flight.
    if (is_task(removed.mapped())) Overlay::detach(removed.mapped());
  }

  int64_t apply(const sdk::LbApply& request) override {
    const std::scoped_lock lock(mutex_);
    if (!has_services(request.scope)) request.step(0);  // Rejects a delta without a base.
    Scope& scope = scopes_[request.scope];
    if (!maps_) maps_.emplace(options_.run_dir, flows_max_, options_.warn);
    Services::Node node;
    if (request.scope == kIngressScope) node.port_max = mesh_of(scope).port_max();
    if (scope.ingress_tunnel) node.address = scope.ingress_tunnel->address;
    if (!scope.services) scope.services = std::make_unique<Services>(request.scope, *maps_);
    const std::vector<sdk::LbFailedService> failed = scope.services->apply(request, node);
    if (request.base_generation == 0) attach_all(scope);
    if (!failed.empty()) throw sdk::some_services_failed(failed);
    return scope.services->generation();
  }

  int64_t cut(const std::string& id, const std::string& task) override {
    const std::scoped_lock lock(mutex_);
    if (!has_services(id)) return 0;
    const Scope& scope = scopes_.at(id);
    const EndedFlows ended = end_flows(flows_of(id), scope.services->take_backends(task));
    if (ended.established.empty()) return ended.count;
    if (id == kIngressScope) send_resets(ended.established);
    for_each_task(scope,
                  [&](const sdk::LbEndpoint& one) { Overlay::reset(one, ended.established); });
    return ended.count;
  }

  sdk::LbState dump(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    const Services& services = *applied_scope(id).services;
    return {services.generation(), services.in_force()};
  }

  std::vector<std::string> check(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    const Scope& scope = applied_scope(id);
    std::vector<std::string> drift = scope.services->drift();
    if (scope.mesh) std::ranges::move(scope.mesh->drift(), std::back_inserter(drift));
    if (id == kIngressScope) return drift;
    for (const auto& [name, endpoint] : scope.endpoints) {
      if (!is_task(endpoint)) drift.push_back("endpoint " + name + " has no network namespace");
    }
    bool in_use = false;
    for_each_task(scope, [&](const sdk::LbEndpoint& task) {
      if (scope.overlay && scope.overlay->is_attached(task)) {
        in_use = true;
      } else {
        drift.push_back("endpoint " + task.endpoint + " lacks its programs");
      }
    });
    if (in_use) ignore_not_found([&] { scope.overlay->compare(scope.ingress_tunnel, drift); });
    return drift;
  }

  std::vector<sdk::LbServiceStats> stats(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    const Services& services = *applied_scope(id).services;
    return services.stats(flows_of(id));
  }

  std::vector<sdk::LbTableStats> table_stats(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    if (!has_services(id)) return {};
    return flows_of(id).stats(id == kIngressScope ? "published ports" : "overlays");
  }

  void release(const std::string& id) override {
    const std::scoped_lock lock(mutex_);
    Scope& scope = scopes_[id];
    scope.mesh.reset();
    if (id == kIngressScope) Mesh::detach(options_.run_dir);
    for_each_task(scope, Overlay::detach);
    for (const auto& entry : scope.endpoints) {
      if (scope.overlay) scope.overlay->forget(entry.first);
    }
    if (id != kIngressScope && scope.ingress_tunnel)
      ignore_not_found([&] { Overlay::detach_ingress_tunnel(*scope.ingress_tunnel); });
    if (scope.services) scope.services->clear();
    scopes_.erase(id);
    free_unused_maps();
  }

 private:
  bool has_services(const std::string& id) const {
    return scopes_.contains(id) && scopes_.at(id).services;
  }

  Scope& known_scope(const std::string& id) {
    if (!scopes_.contains(id)) throw Failure(SKEP_E_NOTFOUND, "there is no scope " + id);
    return scopes_.at(id);
  }

  const Scope& applied_scope(const std::string& id) const {
    if (!has_services(id)) throw Failure(SKEP_E_NOTFOUND, "nothing was applied to scope " + id);
    return scopes_.at(id);
  }

  FlowTables& flows_of(const std::string& id) {
    return id == kIngressScope ? maps_->port_flows() : maps_->overlay_flows();
  }

  Mesh& mesh_of(Scope& scope) {
    if (!scope.mesh) scope.mesh = std::make_unique<Mesh>(*maps_, options_);
    return *scope.mesh;
  }

  // Calls `visit` for each task's endpoint in the network `scope`. Ignores "not found" errors from
  // `visit`: a task may have exited, taking its interface with it, before its endpoint is detached.
  static void for_each_task(const Scope& scope,
                            const std::function<void(const sdk::LbEndpoint&)>& visit) {
    for (const auto& entry : scope.endpoints) {
      if (is_task(entry.second)) ignore_not_found([&] { visit(entry.second); });
    }
  }

  // Attaches the eBPF programs for an endpoint. Does nothing until the driver has received the
  // network's services and, for the ingress network, its tunnel device to other nodes. When the
  // missing data arrives, attach_all() attaches the endpoint.
  void attach(Scope& scope, const sdk::LbEndpoint& endpoint) {
    if (!scope.services) return;
    if (is_task(endpoint)) {
      if (!scope.overlay) scope.overlay = std::make_unique<Overlay>(endpoint.scope, *maps_);
      scope.overlay->attach(endpoint);
      if (scope.ingress_tunnel)
        scope.overlay->attach_ingress_tunnel(*scope.ingress_tunnel, endpoint.endpoint);
    } else if (endpoint.scope == kIngressScope && scope.ingress_tunnel) {
      mesh_of(scope).attach(*scope.ingress_tunnel, endpoint);
    }
  }

  void attach_all(Scope& scope) {
    for_each_task(scope, [&](const sdk::LbEndpoint& task) { attach(scope, task); });
    for (const auto& [id, endpoint] : scope.endpoints) {
      if (endpoint.scope == kIngressScope) attach(scope, endpoint);
    }
  }

  void free_unused_maps() {
    if (!scopes_.empty()) return;
    maps_.reset();
    SharedMaps::forget(options_.run_dir);
  }

  uint32_t flows_max_ = 0;
  Mesh::Options options_;
  std::atomic<bool> kernel_fits_ = false;
  std::mutex mutex_;
  std::optional<SharedMaps> maps_;
  std::map<std::string, Scope> scopes_;
};

}  // namespace
}  // namespace skep::lb_ebpf

SKEP_PLUGIN(skep::lb_ebpf::EbpfBalancer, "lb-ebpf", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::lb_ebpf::kConfigSchema);
