// A load balancer driver in C++: derive from BalancerDriver, override its operations, and export
// the class with SKEP_PLUGIN.
//
// skep/lb.h specifies each operation. The C++ structs and methods are in lb_operations.hpp, which
// is generated from it.
//
// This layer validates every entry of a request (a port from 1 to 65535, a protocol, an address).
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

// Returns the port of `backend` to which traffic for the service's `port` is sent. 0 means that the
// backend takes no new connections for this service port.
inline int64_t target_of(const LbBackend& backend, const LbPort& port) {
  for (const LbTarget& own : backend.targets) {
    if (own.published == port.published && own.protocol == port.protocol) return own.target;
  }
  return port.target;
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

// The base class of load balancer drivers. Override capabilities, endpoint_attach, endpoint_detach,
// apply, cut, check, release, dump and stats. Your apply() should ask LbApply::step() how to
// apply the update, and return the generation (version number) of the state now in effect. If only
// some services fail, it should throw some_services_failed().
class BalancerDriver : public BalancerOperations {
 public:
  virtual std::vector<LbServiceStats> stats(const std::string& scope) = 0;
  // Optional: statistics of the driver's tables, which are added to the reply to `stats`.
  virtual std::vector<LbTableStats> table_stats(const std::string& /*scope*/) { return {}; }
  // Called at startup for each scope (a network, or ingress) that skepd knows. Afterwards, apply()
  // is called with the complete list of that scope's services.
  virtual void restore(const std::string& scope) { (void)scope; }

 private:
  void restore_object(const Fields& object) override { restore(object.id("id")); }
  LbStats serve_stats(const std::string& scope) final { return {stats(scope), table_stats(scope)}; }
  void serve_release(const std::string& scope) final {
    apply_pages_.forget(scope);
    BalancerOperations::serve_release(scope);
  }
};

}  // namespace skep::sdk
