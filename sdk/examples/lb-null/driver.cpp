// lb-null: a load balancer that follows the contract but carries no traffic.
//
// It keeps in memory what a real balancer puts into the kernel. It demonstrates all of skep/lb.h:
// generations, full and incremental updates, partial failures (a service with more than
// max_backends backends), endpoints and release. To make it real, write the contents of `Scope` to
// the data plane, and read them back in dump(), check() and stats().
//
// It needs a lock: calls for one scope never overlap, but reads and calls for different scopes do.
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <mutex>

#include "skep/cpp/lb.hpp"

namespace {

using namespace skep::sdk;

constexpr const char* config_schema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "max_backends": {"type": "integer", "minimum": 1, "maximum": 65536, "default": 1024,
                     "description": "how many backends a service may have"}
  }
})";

struct Scope {
  int64_t generation = 0;
  std::map<std::string, LbService> services;
  std::map<std::string, LbEndpoint> endpoints;
};

class NullBalancer final : public BalancerDriver {
 public:
  void configure(const Fields& config, const Place&) override {
    max_backends_ = config.integer_within("max_backends", 1024, 1, 65536);
  }

  // A real balancer tests the kernel here, and reports Health::broken with the missing feature.
  Health probe() override { return {}; }

  BalancerCapabilities capabilities() override {
    BalancerCapabilities has;
    // A real balancer also sets `ingress` (it balances published ports) or `east_west` (it balances
    // virtual IPs). `skep plugin test` then sends real traffic through it.
    has.draining = true;
    has.protocols = {"tcp", "udp"};
    has.max_backends = max_backends_;
    return has;
  }

  void endpoint_attach(const LbEndpoint& endpoint) override {
    const std::scoped_lock lock(lock_);
    const auto [there, added] =
        scopes_[endpoint.scope].endpoints.try_emplace(endpoint.endpoint, endpoint);
    if (!added && there->second != endpoint) {
      throw Failure(SKEP_E_EXISTS, "endpoint " + endpoint.endpoint + " is attached otherwise");
    }
  }
  void endpoint_detach(const std::string& scope, const std::string& endpoint) override {
    const std::scoped_lock lock(lock_);
    const auto found = scopes_.find(scope);
    if (found == scopes_.end()) return;
    found->second.endpoints.erase(endpoint);
    if (found->second.endpoints.empty() && found->second.generation == 0) scopes_.erase(found);
  }

  int64_t apply(const LbApply& request) override {
    const std::scoped_lock lock(lock_);
    const auto found = scopes_.find(request.scope);
    const int64_t present = found == scopes_.end() ? 0 : found->second.generation;
    const LbApply::Step step = request.step(present);
    if (step == LbApply::Step::nothing) return present;

    Scope& scope = scopes_[request.scope];
    std::map<std::string, LbService> kept;
    std::vector<LbFailedService> failed;
    for (const LbService& service : request.upsert) {
      if (static_cast<int64_t>(service.backends.size()) > max_backends_) {
        failed.push_back(
            {service.service, "more than " + std::to_string(max_backends_) + " backends"});
      } else {
        scope.services[service.service] = service;  // a service that did not change keeps its flows
      }
      // If the update of this service has failed, keep its old entry, even when the request
      // replaces the whole list of services.
      if (const auto entry = scope.services.find(service.service); entry != scope.services.end()) {
        kept[service.service] = entry->second;
      }
    }
    // Remove old services only after the new ones were added, so that a service that stays is never
    // briefly missing.
    if (step == LbApply::Step::replace) scope.services = std::move(kept);
    for (const std::string& id : request.remove) scope.services.erase(id);
    if (!failed.empty()) throw some_services_failed(failed);
    scope.generation = request.generation;
    return scope.generation;
  }

  int64_t cut(const std::string&, const std::string&) override { return 0; }  // there are no flows

  LbState dump(const std::string& scope) override {
    const std::scoped_lock lock(lock_);
    const auto found = scopes_.find(scope);
    if (found == scopes_.end() ||
        (found->second.generation == 0 && found->second.services.empty())) {
      throw Failure(SKEP_E_NOTFOUND, "nothing was ever applied to scope " + scope);
    }
    LbState state = {.generation = found->second.generation};
    for (const auto& [id, service] : found->second.services) state.services.push_back(service);
    return state;
  }
  // A real balancer reports here how the kernel's state differs from what was applied. This example
  // keeps nothing in the kernel, so it has nothing to report.
  std::vector<std::string> check(const std::string&) override { return {}; }

  std::vector<LbServiceStats> stats(const std::string& scope) override {
    const std::scoped_lock lock(lock_);
    std::vector<LbServiceStats> all;
    const auto found = scopes_.find(scope);
    if (found == scopes_.end()) return all;
    for (const auto& [id, service] : found->second.services) {
      all.push_back({.service = id, .connections = 0});
    }
    return all;
  }

  void release(const std::string& scope) override {
    const std::scoped_lock lock(lock_);
    scopes_.erase(scope);
  }

 private:
  int64_t max_backends_ = 0;
  std::mutex lock_;
  std::map<std::string, Scope> scopes_;
};

}  // namespace

SKEP_PLUGIN(NullBalancer, "lb-null", "0.1.0", .config_schema = config_schema);
