// A load balancer driver in C++: derive from BalancerDriver, override its operations, and export
// the class with SKEP_PLUGIN.
//
// skep/lb.h specifies each operation. The C++ structs and methods are in lb_operations.hpp, which
// is generated from it.
//
// This layer validates every entry of a request (a port from 1 to 65535, a protocol, a policy).
// Apply::step() tells from an update's generation whether it is stale, a delta or a full state, so
// that all drivers agree. The driver itself must leave unchanged entries untouched, add before
// removing, and adopt its kernel state after a restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "skep/cpp/lb_operations.hpp"

namespace skep::sdk {

using LbApply = Apply<LbService>;

// The port on which `backend` listens for its service's `port`; 0 if it takes no new flows for it.
inline int64_t target_of(const LbBackend& backend, const LbPort& port) {
  for (const LbTarget& own : backend.targets) {
    if (own.published == port.published && own.protocol == port.protocol) return own.target;
  }
  return backend.port.value_or(port.target);
}

// The error for apply() to throw when some services failed and the others took effect.
inline Failure some_services_failed(const std::vector<LbFailedService>& services) {
  json failed = json::array();
  for (const LbFailedService& one : services) {
    failed.push_back({{"service", one.service}, {"reason", one.reason}});
  }
  const std::string first = services.empty() ? "" : ": " + services.front().reason;
  return Failure(SKEP_E_INTERNAL, std::to_string(services.size()) + " services failed" + first,
                 {{"failed", std::move(failed)}});
}

// The base class of balancers. Override capabilities, endpoint_attach, endpoint_detach, apply, cut,
// check, release, in_force and stats. apply() asks LbApply::step() how to apply the update, and
// returns the generation now in effect. If only some services fail, it throws
// some_services_failed().
class BalancerDriver : public BalancerOperations {
 public:
  // The reply to `dump`: the state in force, read from the data plane. SKEP_E_NOTFOUND if nothing
  // was ever applied.
  virtual LbState in_force(const std::string& scope) = 0;
  virtual std::vector<LbServiceStats> stats(const std::string& scope) = 0;
  // Optional: statistics of the driver's tables, which are added to the reply to `stats`.
  virtual std::vector<LbTableStats> table_stats(const std::string& /*scope*/) { return {}; }
  // Called at startup for each known scope (a network, or ingress). A full-state apply follows.
  virtual void restore(const std::string& scope) { (void)scope; }

 private:
  void restore_object(const Fields& object) override { restore(object.id("id")); }
  LbState serve_dump(const std::string& scope) final { return in_force(scope); }
  LbStats serve_stats(const std::string& scope) final { return {stats(scope), table_stats(scope)}; }
  void serve_release(const std::string& scope) final {
    apply_pages_.forget(scope);
    BalancerOperations::serve_release(scope);
  }
};

}  // namespace skep::sdk
