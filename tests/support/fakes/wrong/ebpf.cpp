// lb-ebpf with one mistake, for the kit's traffic cases. The texts that it misreads are those of
// the kit's testbeds (lib/conformance/lb/testbed.cpp).
// SPDX-License-Identifier: Apache-2.0
#include <set>

#include "skep/lb.h"
#include "tests/support/fakes/wrong/tampered.hpp"

namespace wrong_driver {

const char* const interfaces = SKEP_BASE_1 " " SKEP_LB_1;
const char* const config_schema = R"({"type": "object"})";

const skep_instance* make(const skep_host* host) {
  const skep_instance* const instance = Tampered::load(host);
  if (instance == nullptr) return nullptr;
  const auto misapply = Tampered::misread<skep_lb_1, &skep_lb_1::apply>;
  if (wrong("starves-a-backend"))
    misapply(SKEP_LB_1, R"("task-13")", R"("task-13","draining":true)");
  if (wrong("draining-is-active")) misapply(SKEP_LB_1, "draining", "ignored");
  if (wrong("never-removes")) misapply(SKEP_LB_1, "remove", "ignored");
  if (wrong("allows-everybody")) misapply(SKEP_LB_1, R"("allow")", R"("ignored")");
  if (wrong("excepts-nothing")) misapply(SKEP_LB_1, R"("except")", R"("ignored")");
  if (wrong("tunnels-to-another-backend")) misapply(SKEP_LB_1, "10.214.0.99", "10.214.0.98");
  if (wrong("opens-closed-ports")) {
    misapply(SKEP_LB_1, R"("ports":[])", R"("ignored":[])");
    misapply(SKEP_LB_1, "closed_ports", "ports");
  }
  if (wrong("never-cuts")) {
    // The removal before the cut would end the flows too, so it is treated as a repeated call.
    misapply(SKEP_LB_1, R"("generation":2)", R"("generation":1)");
    Tampered::pretend<skep_lb_1, &skep_lb_1::cut>(SKEP_LB_1, R"({"cut": 0})");
  }
  if (wrong("never-releases")) Tampered::pretend<skep_lb_1, &skep_lb_1::release>(SKEP_LB_1, "{}");
  if (wrong("forgets-flows-at-start")) {
    Tampered::misread<skep_base_1, &skep_base_1::restore_done>(SKEP_BASE_1, R"("ids")",
                                                               R"("ids":[],"ignored")");
  }
  if (wrong("second-attach-detaches")) {
    static const skep_lb_1 right = Tampered::table<skep_lb_1>(SKEP_LB_1);
    Tampered::table<skep_lb_1>(SKEP_LB_1).endpoint_attach = [](void* self, skep_op* op,
                                                               skep_str request) {
      static std::set<std::string> seen;
      const bool first = seen.emplace(request.ptr, request.len).second;
      return (first ? right.endpoint_attach : right.endpoint_detach)(self, op, request);
    };
  }
  return instance;
}

}  // namespace wrong_driver
