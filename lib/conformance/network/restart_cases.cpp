// Conformance cases for traffic, addresses and leftovers across a driver crash.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>

#include "lib/conformance/network/network_kind.hpp"
#include "lib/conformance/network/probe.hpp"

namespace skep::conformance {
namespace {

constexpr int kLostMax = 1;
constexpr int kDeaths = 5;

Status left_alone(Run& run, const Endpoint& endpoint) {
  return run.none(interface_faults(endpoint), "what the host named keeps its interface");
}

Status flows_on(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY_ASSIGN(const Endpoint two, attach(run, driver, net, "two"));
  SKEP_TRY(run.that(reaches(one, two), "the endpoints reach each other", "they do not"));
  SKEP_TRY_ASSIGN(const std::unique_ptr<Flow> flow, Flow::begin(one.netns, two.netns, two.address));
  for (int i = 0; i < kDeaths; ++i) SKEP_TRY(restart(run, driver, {net}, {one, two}));
  const Flow::Count count = flow->end();
  SKEP_TRY(run.that(count.sent > 0 && count.sent - count.arrived <= kLostMax,
                    "at most one packet is lost",
                    fmt::format("{} of {} arrived", count.arrived, count.sent)));
  return take_away(run, driver, net, {one, two});
}

// Checks that a restarted driver doesn't give an existing endpoint's address to a new endpoint.
Status keeps_addresses(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY(restart(run, driver, {net}, {one}));
  SKEP_TRY_ASSIGN(const Endpoint two, attach(run, driver, net, "two"));
  SKEP_TRY(
      run.that(one.address != two.address, "another address for another endpoint", two.address));
  const Outcome again = driver.call(network("endpoint_create"), one.create);
  SKEP_TRY(
      run.that(again.ok() && again.field("handle") == one.handle, "the endpoint as it was", again));
  SKEP_TRY(run.that(reaches(two, one), "the endpoints reach each other", "they do not"));
  return take_away(run, driver, net, {one, two});
}

// Restarts the driver, and sends `restore` for only one of two endpoints, which must be unaffected.
// The driver may keep or remove the other endpoint, but `list` must report that endpoint if and
// only if its interface is still intact.
Status forgotten_endpoint(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY_ASSIGN(const Endpoint two, attach(run, driver, net, "two"));
  SKEP_TRY(restart(run, driver, {net}, {one}));
  const Outcome listed = driver.call(network("list"), json::object());
  SKEP_TRY(run.ok(listed));
  const json endpoints = listed.field("endpoints");
  const bool kept = std::ranges::any_of(
      endpoints, [&](const json& each) { return each.at("endpoint") == two.id; });
  const bool there = interface_faults(two).empty();
  SKEP_TRY(run.that(kept == there, "a forgotten endpoint is listed and there, or neither",
                    fmt::format("listed: {}, there: {}", kept, there), listed));
  SKEP_TRY(left_alone(run, one));
  return take_away(run, driver, net, {one, two});
}

// Restarts the driver, and sends `restore` for only one of two networks. The driver must either
// keep the other network and list it, or forget it and remove its interfaces.
Status forgotten_network(Run& run, Driver& driver, const Net& kept) {
  const size_t with_one = interfaces_here().size();
  SKEP_TRY_ASSIGN(const Net gone, make_network(run, driver, 1));
  if (interfaces_here().size() == with_one) {
    SKEP_TRY(run.ok(driver.call(network("remove"), {{"network", gone.id}})));
    SKEP_TRY(take_away(run, driver, kept, {}));
    return run.skip("the driver's networks have no links in the node's namespace to look for");
  }
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, kept, "one"));
  const size_t before = interfaces_here().size();
  SKEP_TRY(restart(run, driver, {kept}, {one}));
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, run.kind().existing(run, driver));
  const bool listed = std::ranges::find(ids, gone.id) != ids.end();
  const bool fewer = interfaces_here().size() < before;
  SKEP_TRY(run.that(listed != fewer, "a forgotten network is listed, or its links are gone",
                    fmt::format("listed: {}, links gone: {}", listed, fewer)));
  SKEP_TRY(left_alone(run, one));
  SKEP_TRY(run.ok(driver.call(network("remove"), {{"network", gone.id}})));
  return take_away(run, driver, kept, {one});
}

// A driver replies to a create call with a handle, its own JSON about the object, and gets that
// back in `restore` after a restart. If the reply was lost, skepd passes null instead. Checks that
// a network and an endpoint can still be removed then.
Status removes_unrestored(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  driver.kill();
  std::vector<json> objects;
  for (const std::string& id : {net.id, one.id})
    objects.push_back({{"id", id}, {"handle", nullptr}});
  SKEP_TRY(run.restart(driver, objects, {SKEP_OK, SKEP_E_NOTFOUND}));
  return take_away(run, driver, net, {one});
}

}  // namespace

std::vector<Case> network_restart_cases() {
  return {
      {"network.restart.traffic", "packets pass while the driver dies and comes back", rule(35),
       on_network(flows_on), kKills},
      {"network.restart.addresses", "a restored endpoint keeps its address", rule(35),
       on_network(keeps_addresses), kKills},
      {"network.restart.forgotten-endpoint",
       "an endpoint that the host forgot is either complete or gone", rule(35),
       on_network(forgotten_endpoint), kKills},
      {"network.restart.forgotten-network", "a network that the host forgot is listed or gone",
       rule(35), on_network(forgotten_network), kKills},
      {"network.restart.unrestored", "what was never restored is removed by its id", rule(35),
       on_network(removes_unrestored), kKills},
  };
}

}  // namespace skep::conformance
