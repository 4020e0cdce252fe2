// Balancers as the generic cases see them: a scope is an object. Also what the lb.h cases share.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "sdk/conformance/case.hpp"

namespace skep::conformance {

const Kind& lb_kind();

// The cases of lb.h, by part of the contract.
std::vector<Case> lb_apply_cases();
std::vector<Case> lb_scope_cases();
std::vector<Case> lb_traffic_cases();

// An operation of skep.lb/1 by name.
const host::Operation& lb(std::string_view name);

// Service `number`, with its own address and port and that many backends.
json lb_service(int number, int backends);

// Describes how two service lists differ, ignoring order and with lb.h's defaults filled in. Empty
// if they are equivalent.
std::string lb_difference(const json& wanted, const json& found);

// Drives one scope for a case.
class Balancer {
 public:
  static Result<Balancer> start(Run& run, const std::string& suffix = "0");

  Driver& driver() { return *driver_; }
  const std::string& scope() const { return scope_; }
  Outcome apply(int64_t base, int64_t generation, const json& upsert,
                const json& remove = json::array());
  Outcome dump();
  // Checks that the dump has these services and this generation.
  Status check_in_force(int64_t generation, const json& services);

 private:
  Balancer(Run& run, Driver& driver, std::string scope)
      : run_(&run), driver_(&driver), scope_(std::move(scope)) {}

  Run* run_;
  Driver* driver_;
  std::string scope_;
};

}  // namespace skep::conformance
