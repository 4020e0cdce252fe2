// Conformance cases for networks and endpoints: creation is idempotent, conflicts are rejected,
// traffic flows, drift is reported, and removal is complete.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <set>

#include "lib/conformance/namespaces.hpp"
#include "lib/conformance/network/network_kind.hpp"

namespace skep::conformance {
namespace {

constexpr int kSmallPrefix = 29;  // six host addresses, one of them the gateway's
constexpr size_t kSmallPool = 5;

Status untouched(Run& run, const Endpoint& endpoint) {
  return run.none(interface_faults(endpoint), "eth0 is up with its address, MAC and route");
}

Status other_endpoint_arguments(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, make_endpoint(run, driver, net, "one"));
  json other = one.create;
  other["mac"] = "02:00:00:00:00:77";
  SKEP_TRY(run.fails(driver.call(network("endpoint_create"), other), {SKEP_E_EXISTS}));
  const Outcome again = driver.call(network("endpoint_create"), one.create);
  SKEP_TRY(run.ok(again));
  SKEP_TRY(run.that(again.field("handle") == one.handle, "the first endpoint, unchanged", again));
  return take_away(run, driver, net, {one});
}

// Checks that `join` gives an empty namespace an interface that is up, with its address and route.
Status joins(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY(untouched(run, one));
  SKEP_TRY(run.ok(driver.call(network("leave"), join_request(net, one))));
  SKEP_TRY(run.that(!interface_faults(one).empty(), "no eth0 after leave", "it is still there"));
  SKEP_TRY(run.ok(driver.call(network("join"), join_request(net, one))));
  SKEP_TRY(untouched(run, one));
  return take_away(run, driver, net, {one});
}

Status joins_without_route(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(Endpoint one, make_endpoint(run, driver, net, "one"));
  SKEP_TRY(make_netns(one.netns));
  json request = join_request(net, one);
  request["default_route"] = false;
  SKEP_TRY(run.ok(driver.call(network("join"), request)));
  one.gateway.clear();
  SKEP_TRY(
      run.none(interface_faults(one), "eth0 is up with its address and MAC, and no default route"));
  return take_away(run, driver, net, {one});
}

Status leaves_a_gone_namespace(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  remove_netns(one.netns);
  SKEP_TRY(run.ok(driver.call(network("leave"), join_request(net, one))));
  SKEP_TRY(run.ok(driver.call(network("leave"), named(net, one))));
  SKEP_TRY(run.fails(driver.call(network("join"), join_request(net, one)),
                     {SKEP_E_NOTFOUND, SKEP_E_INVALID, SKEP_E_PRECONDITION}));
  return take_away(run, driver, net, {one});
}

Status removes_with_endpoints(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY(run.fails(driver.call(network("remove"), {{"network", net.id}}), {SKEP_E_PRECONDITION}));
  SKEP_TRY(untouched(run, one));
  SKEP_TRY(take_away(run, driver, net, {one}));
  return run.ok(driver.call(network("remove"), {{"network", net.id}}));
}

Status exhausts(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (is_global(*driver)) return run.skip("a global driver is handed its addresses");
  SKEP_TRY_ASSIGN(const Net net, make_network(run, *driver, 0, kSmallPrefix));
  std::vector<Endpoint> all;
  std::set<std::string> addresses;
  for (size_t i = 0; i < kSmallPool; ++i) {
    SKEP_TRY_ASSIGN(Endpoint one, make_endpoint(run, *driver, net, fmt::format("e{}", i)));
    SKEP_TRY(run.that(addresses.insert(one.address).second && one.address != one.gateway,
                      "an unused address", one.address));
    all.push_back(std::move(one));
  }
  const json more{{"network", net.id}, {"endpoint", net.id + "-more"}};
  const std::string subnet = net.create.at("subnet");
  SKEP_TRY(
      run.fails_naming(driver->call(network("endpoint_create"), more), {SKEP_E_EXHAUSTED}, subnet));
  SKEP_TRY(run.ok(driver->call(network("endpoint_remove"), named(net, all.front()))));
  SKEP_TRY(run.ok(driver->call(network("endpoint_create"), more)));
  SKEP_TRY(run.ok(driver->call(network("endpoint_remove"), more)));
  return take_away(run, *driver, net, all);
}

Status nulls(Run& run, Driver& driver, const Net& net) {
  json request = net.create;
  for (const char* const name : {"gateway", "mtu", "options"}) {
    if (!request.contains(name)) request[name] = nullptr;
  }
  const Outcome again = driver.call(network("create"), request);
  SKEP_TRY(run.ok(again));
  SKEP_TRY(run.that(again.field("handle") == net.handle, "the network as it was made", again));
  json wanted = endpoint_request(driver, net, "one", 2);
  const json plain = wanted;
  wanted.emplace("address", nullptr);
  wanted["mac"] = nullptr;
  SKEP_TRY(run.ok(driver.call(network("endpoint_create"), wanted)));
  json left = plain;
  left["netns"] = nullptr;
  SKEP_TRY(run.ok(driver.call(network("leave"), left)));
  SKEP_TRY(run.ok(driver.call(network("endpoint_remove"), plain)));
  return take_away(run, driver, net, {});
}

Status unknown(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const json nobody{{"network", "kit-none"}, {"endpoint", "kit-nobody"}};
  for (const char* const name : {"endpoint_create", "check"}) {
    SKEP_TRY(run.fails(driver->call(network(name), nobody), {SKEP_E_NOTFOUND}));
  }
  for (const char* const name : {"leave", "endpoint_remove", "remove"}) {
    SKEP_TRY(run.ok(driver->call(network(name), nobody)));
  }
  return {};
}

Status two_namespaces(Run& run, Driver& driver, const Net& net) {
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, driver, net, "one"));
  SKEP_TRY_ASSIGN(const Endpoint two, attach(run, driver, net, "two"));
  SKEP_TRY(run.that(reaches(one, two), one.address + " reaches " + two.address, "it does not"));
  SKEP_TRY(run.that(reaches(two, one), two.address + " reaches " + one.address, "it does not"));
  SKEP_TRY(run.ok(driver.call(network("leave"), named(net, two))));
  SKEP_TRY(run.that(!reaches(one, two), "no answer from an endpoint that has left", "it answered"));
  return take_away(run, driver, net, {one, two});
}

// Brings down the interfaces that aren't in `before`.
void set_new_ones_down(const std::vector<std::string>& before) {
  const int any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  for (const std::string& name : interfaces_here()) {
    if (std::ranges::find(before, name) != before.end()) continue;
    ifreq request{};
    std::strncpy(request.ifr_name, name.c_str(), IFNAMSIZ - 1);
    ioctl(any, SIOCGIFFLAGS, &request);
    request.ifr_flags = static_cast<short>(request.ifr_flags & ~IFF_UP);
    ioctl(any, SIOCSIFFLAGS, &request);
  }
  close(any);
}

Status drift(Run& run) {
  const std::vector<std::string> not_the_drivers = interfaces_here();
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  SKEP_TRY_ASSIGN(const Net net, make_network(run, *driver, 0));
  SKEP_TRY_ASSIGN(const Endpoint one, attach(run, *driver, net, "one"));
  const Outcome before = driver->call(network("check"), named(net, one));
  SKEP_TRY(run.ok(before));
  SKEP_TRY(run.that(before.field("drift").empty(), "no drift of what was just made", before));
  if (interfaces_here() == not_the_drivers) {
    // The driver has created no interface on the node (macvlan doesn't, for example), so bring down
    // the one in the container.
    SKEP_TRY(inside_netns(one.netns, [] {
      set_new_ones_down({"lo"});
      return Status();
    }));
  }
  set_new_ones_down(not_the_drivers);
  const Outcome after = driver->call(network("check"), named(net, one));
  SKEP_TRY(run.ok(after));
  SKEP_TRY(run.that(!after.field("drift").empty(), "drift when the links were set down", after));
  return take_away(run, *driver, net, {one});
}

}  // namespace

std::vector<Case> network_endpoint_cases() {
  const Rule create{"network.h endpoint_create",
                    "a repeated call gives the same reply; EXHAUSTED names the subnet"};
  const Rule join{"network.h join", "up, with its address, and the default route to the gateway"};
  const Rule leave{"network.h leave", "succeeds if the namespace is gone"};
  const Rule remove{"network.h remove", "PRECONDITION with endpoints left; nothing remains"};
  const Rule reach{"network.h join", "endpoints of a network reach each other"};
  const Rule check{"network.h check", "reports where the kernel differs from the wanted state"};
  return {
      {"network.traffic.node", "two namespaces on one node exchange bytes", reach,
       on_network(two_namespaces)},
      {"network.check.drift", "links that were set down are reported", check, drift},
      {"network.endpoint.other-arguments", "an endpoint's id with other arguments is refused",
       create, on_network(other_endpoint_arguments)},
      {"network.endpoint.exhausted",
       "the error names an exhausted subnet, and a freed address is reused", create, exhausts},
      {"network.join.fresh", "a fresh namespace gets its interface, and again after leave", join,
       on_network(joins)},
      {"network.join.no-default-route",
       "a join that declines the default route gets none",
       {"network.h join", "the default route is set only with default_route"},
       on_network(joins_without_route)},
      {"network.leave.gone", "leaving works when the namespace is gone", leave,
       on_network(leaves_a_gone_namespace)},
      {"network.remove.endpoints", "a network with endpoints is not removed", remove,
       on_network(removes_with_endpoints)},
      {"network.null-members",
       "a null member is treated as absent",
       {"abi.h", "a null member is treated as absent"},
       on_network(nulls)},
      {"network.unknown", "querying an unknown object is NOTFOUND, and removing it succeeds",
       rule(34), unknown},
  };
}

}  // namespace skep::conformance
