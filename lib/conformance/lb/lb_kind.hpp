// Helpers shared by the conformance cases for balancers. lb_kind() lets the generic lifecycle cases
// test a balancer; their test object is a scope (the services of one network, or of ingress).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "lib/conformance/case.hpp"

namespace skep::conformance {

const Kind& lb_kind();

// The conformance cases for balancers, grouped by the part of skep/lb.h that they test.
std::vector<Case> lb_apply_cases();
std::vector<Case> lb_scope_cases();
std::vector<Case> lb_traffic_cases();
Case lb_tunnel_case();

// An operation of skep.lb/1 by name.
const host::Operation& lb(std::string_view name);

// Builds a test service with `backends` backends. Its address and port derive from `number`.
json lb_service(int number, int backends);

// Describes how two service lists differ, ignoring order and with lb.h's defaults filled in. Empty
// if they are equivalent.
std::string lb_difference(const json& wanted, const json& found);

// Calls the balancer under test for one scope (the services of one network, or of ingress).
class Balancer {
 public:
  static Result<Balancer> start(Run& run, const std::string& suffix = "0");

  Driver& driver() { return *driver_; }
  const std::string& scope() const { return scope_; }
  Outcome apply(int64_t base, int64_t generation, const json& upsert,
                const json& remove = json::array());
  Outcome dump();
  // Checks that the driver's `dump` operation reports `services`, and gives `generation` as the
  // version number of its state.
  Status check_in_force(int64_t generation, const json& services);

 private:
  Balancer(Run& run, Driver& driver, std::string scope)
      : run_(&run), driver_(&driver), scope_(std::move(scope)) {}

  Run* run_;
  Driver* driver_;
  std::string scope_;
};

}  // namespace skep::conformance
