// Conformance cases for a balancer's scopes (the services of one network, or of ingress). Scopes
// are independent, and can be checked for drift, released, and adopted after a driver restart.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/lb/lb_kind.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kScopeRule{"lb.h scope",
                          "scopes are independent, each with a generation of its own"};
constexpr Rule kReleaseRule{
    "lb.h release",
    "release removes all state of a scope, and nothing else does; unknown is success"};
constexpr Rule kRestartRule{
    "lb.h restart",
    "after a restart the host sends the full state and the driver adopts the existing state"};
constexpr Rule kUnknownRule{"lb.h unknown",
                            "cutting, detaching and releasing what isn't there is success; dump of "
                            "it is NOTFOUND"};

json two() {
  return json::array({lb_service(0, 2), lb_service(1, 2)});
}

Status scopes_are_independent(Run& run) {
  SKEP_TRY_ASSIGN(Balancer one, Balancer::start(run, "0"));
  SKEP_TRY_ASSIGN(Balancer other, Balancer::start(run, "1"));
  SKEP_TRY(run.ok(one.apply(0, 7, two())));
  SKEP_TRY(run.ok(other.apply(0, 2, json::array({lb_service(5, 1)}))));
  SKEP_TRY(one.check_in_force(7, two()));
  SKEP_TRY(run.ok(other.driver().call(lb("release"), {{"scope", other.scope()}})));
  SKEP_TRY(run.fails(other.dump(), {SKEP_E_NOTFOUND}));
  return one.check_in_force(7, two());
}

Status release_leaves_nothing(Run& run) {
  SKEP_TRY_ASSIGN(Balancer balancer, Balancer::start(run));
  SKEP_TRY(run.ok(balancer.apply(0, 5, two())));
  for (int i = 0; i < 2; ++i) {
    SKEP_TRY(run.ok(balancer.driver().call(lb("release"), {{"scope", balancer.scope()}})));
    SKEP_TRY(run.fails(balancer.dump(), {SKEP_E_NOTFOUND}));
  }
  run.when("the scope begins again");
  SKEP_TRY(run.fails(balancer.apply(5, 6, two()), {SKEP_E_PRECONDITION}));
  SKEP_TRY(run.ok(balancer.apply(0, 1, two())));
  return balancer.check_in_force(1, two());
}

Status unknown_things(Run& run) {
  SKEP_TRY_ASSIGN(Balancer balancer, Balancer::start(run));
  Driver& driver = balancer.driver();
  const std::string& scope = balancer.scope();
  SKEP_TRY(run.ok(driver.call(lb("endpoint_detach"), {{"scope", scope}, {"endpoint", "e1"}})));
  const Outcome cut = driver.call(lb("cut"), {{"scope", scope}, {"task", "t1"}});
  SKEP_TRY(run.ok(cut));
  SKEP_TRY(run.that(cut.field("cut") == 0, "no flow cut", cut));
  SKEP_TRY(run.ok(driver.call(lb("release"), {{"scope", scope}})));
  return run.fails(balancer.dump(), {SKEP_E_NOTFOUND});
}

Status no_drift(Run& run) {
  SKEP_TRY_ASSIGN(Balancer balancer, Balancer::start(run));
  SKEP_TRY(run.ok(balancer.apply(0, 1, two())));
  const Outcome checked = balancer.driver().call(lb("check"), {{"scope", balancer.scope()}});
  SKEP_TRY(run.ok(checked));
  return run.that(checked.field("drift") == json::array(), "no drift after an apply", checked);
}

// Checks that a restarted driver accepts the full state and then a delta on top of it, whether or
// not the kernel kept the old state.
Status adopted(Run& run, bool kill) {
  SKEP_TRY_ASSIGN(Balancer balancer, Balancer::start(run));
  SKEP_TRY(run.ok(balancer.apply(0, 5, two())));
  Driver& driver = balancer.driver();
  if (kill) driver.kill();
  SKEP_TRY(driver.load());
  SKEP_TRY(run.ok(driver.configure()));
  SKEP_TRY(run.ok(driver.restore_done({balancer.scope()})));
  SKEP_TRY(driver.until_ready());
  const Outcome kept = balancer.dump();
  SKEP_TRY(run.that(kept.ok() || kept.status == SKEP_E_NOTFOUND,
                    "the existing state, or NOTFOUND when nothing outlived the driver", kept));
  if (kept.ok()) SKEP_TRY(balancer.check_in_force(5, two()));
  SKEP_TRY(run.ok(balancer.apply(0, 6, two())));
  SKEP_TRY(balancer.check_in_force(6, two()));
  SKEP_TRY(run.ok(balancer.apply(6, 7, json::array({lb_service(2, 1)}))));
  SKEP_TRY(run.ok(driver.call(lb("release"), {{"scope", balancer.scope()}})));
  return run.fails(balancer.dump(), {SKEP_E_NOTFOUND});
}

}  // namespace

std::vector<Case> lb_scope_cases() {
  return {
      {"lb.scope.independent", "scopes do not touch each other", kScopeRule,
       scopes_are_independent},
      {"lb.scope.release", "release leaves nothing, and the scope can begin again", kReleaseRule,
       release_leaves_nothing},
      {"lb.scope.unknown", "cut, detach and release succeed for unknown objects", kUnknownRule,
       unknown_things},
      {"lb.scope.check", "check finds no drift", kScopeRule, no_drift},
      {"lb.scope.adopted", "the full state is adopted after a restart", kRestartRule,
       [](Run& run) { return adopted(run, !kKills); }},
      {"lb.scope.adopted-killed", "the full state is adopted after a kill", kRestartRule,
       [](Run& run) { return adopted(run, kKills); }, kKills},
  };
}

}  // namespace skep::conformance
