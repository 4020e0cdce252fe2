// lb-ipvs: published ports and virtual IPs, balanced by the kernel's IP Virtual Server.
//
// ingress.hpp and overlay.hpp describe the packet paths, and entries.hpp a service's kernel
// entries. This file manages the scopes. All state that packets need is in the kernel, so a driver
// restart drops no connections. One mutex serializes all operations except probe.
// SPDX-License-Identifier: Apache-2.0
#include <mutex>

#include "scope.hpp"
#include "skep/cpp/network.hpp"

namespace skep::lb_ipvs {
namespace {

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "scheduler": {"enum": ["rr", "wrr", "lc", "sh"], "default": "wrr",
                  "description": "round robin, the same by weight, fewest connections, or a hash of the client's address"}
  }
})";

class IpvsBalancer final : public sdk::BalancerDriver {
 public:
  sdk::BalancerCapabilities capabilities() override {
    return {.ingress = true,
            .east_west = true,
            .protocols = {"tcp", "udp"},
            .weights = true,
            .affinity = true,
            .keep_source = true,
            .draining = true,
            .needs_ingress_tunnel = true,
            .port_addresses = true,
            .allow_lists = true};
  }

  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    scheduler_ = config.text("scheduler", "wrr");
    if (!std::set<std::string>{"rr", "wrr", "lc", "sh"}.contains(scheduler_))
      throw sdk::Failure(SKEP_E_INVALID, "\"scheduler\" must be rr, wrr, lc or sh");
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

  sdk::LbState in_force(const std::string& id) override {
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

  // Tells the scope "ingress" which networks each task has. Attaching that scope's own endpoint
  // calls this too, and it serves nothing before then.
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
