// Defines a network's lifecycle for the generic conformance cases, and the network cases' helpers.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/network/network_kind.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>

#include "lib/conformance/namespaces.hpp"
#include "lib/conformance/network/probe.hpp"
#include "lib/conformance/network/traffic.hpp"
#include "lib/conformance/network/wiring.hpp"

namespace skep::conformance {
namespace {

constexpr const char* kInterface = "eth0";

json profile(const Run& run) {
  return run.fact("network", json::object());
}

std::string network_id(const Run& run, int number) {
  return fmt::format("kit-{}-{}", run.unique(), number);
}

bool is_done(const std::vector<std::string>& done, std::string_view name) {
  return std::ranges::find(done, name) != done.end();
}

json handle_of(const Object& object, const std::string& operation) {
  const auto found = object.replies.find(operation);
  return found == object.replies.end() ? json() : found->second.value("handle", json());
}

std::string host_cidr(const json& create, size_t host) {
  const std::string subnet = create.at("subnet");
  return host_address(create, host) + subnet.substr(subnet.find('/'));
}

// The lifecycle calls that only overlay drivers have: peers_apply and the other *_apply operations.
// Each request sends a complete list (not a delta) with a single entry.
std::vector<Step> global_steps(const Driver& driver) {
  const auto full_set = [](const Object& object, json entry, size_t host) {
    entry["address"] = host_address(object.memory.at("create"), host);
    return json{{"network", object.id},
                {"base_generation", 0},
                {"generation", 1},
                {"upsert", json::array({entry})}};
  };
  const auto peers = [full_set](const Object& object) {
    return full_set(
        object, {{"endpoint", "far"}, {"mac", "02:00:00:00:00:03"}, {"node_address", "127.0.0.2"}},
        3);
  };
  const auto vips = [full_set](const Object& object) {
    return full_set(object, {{"service", "web"}}, 4);
  };
  std::vector<Step> steps = {{Step::Place::up, &network("peers_apply"), peers, {}},
                             {Step::Place::up, &network("vips_apply"), vips, {}}};
  std::erase_if(steps, [&](const Step& step) { return !driver.has(*step.operation); });
  return steps;
}

class NetworkKind : public Kind {
 public:
  std::string_view name() const override { return "network"; }
  Status prepare(Run& run) const override {
    if (!profile(run).value("lan", false)) return network_possible(run);
    SKEP_TRY(wiring_possible(run));
    SKEP_TRY_ASSIGN(const std::string lan, scratch_netns(run, "lan"));
    SKEP_TRY(run_ip(kNodeNetns, fmt::format("link add {} up type veth peer name eth0 netns \"{}\"",
                                            kLanInterface, lan)));
    return run_ip(lan, "link set eth0 up");
  }

  Result<Object> object(Run& run, int number) const override {
    Object made;
    made.id = network_id(run, number);
    made.memory["create"] = network_request(run, number);
    made.memory["create_global"] = with_tunnel(made.memory.at("create"), number);
    made.memory["endpoint"] = made.id + "-endpoint";
    made.memory["netns"] = fmt::format("{}/netns-{}", run.scratch(), number);
    SKEP_TRY(make_netns(made.memory.at("netns")));
    return made;
  }

  std::vector<Step> life(Driver& driver) const override {
    const bool global = is_global(driver);
    const auto create = [global](const Object& object) {
      return object.memory.at(global ? "create_global" : "create");
    };
    const auto of_network = [](const Object& object) { return json{{"network", object.id}}; };
    const auto of_endpoint = [](const Object& object) {
      return json{{"network", object.id}, {"endpoint", object.memory.at("endpoint")}};
    };
    const auto new_endpoint = [of_endpoint, global](const Object& object) {
      json request = of_endpoint(object);
      if (global) request["address"] = host_cidr(object.memory.at("create"), 2);
      return request;
    };
    const auto of_interface = [of_endpoint](const Object& object) {
      json request = of_endpoint(object);
      request["netns"] = object.memory.at("netns");
      request["interface"] = kInterface;
      return request;
    };
    using Place = Step::Place;
    std::vector<Step> steps{
        {Place::up, &network("create"), create, {}},
        {Place::up, &network("endpoint_create"), new_endpoint, {}},
        {Place::up, &network("join"), of_interface, {}},
        {Place::read, &network("check"), of_endpoint, {}},
        {Place::read, &network("list"), [](const Object&) { return json::object(); }, {}},
        {Place::down, &network("leave"), of_interface, {}},
        {Place::down, &network("endpoint_remove"), of_endpoint, {}},
        {Place::down, &network("remove"), of_network, {}},
    };
    if (global) std::ranges::move(global_steps(driver), std::inserter(steps, steps.begin() + 1));
    return steps;
  }

  // Restores the network first, then its endpoint if `endpoint_create` has run.
  std::vector<json> restore_requests(const Object& object,
                                     const std::vector<std::string>& done) const override {
    std::vector<json> all{{{"id", object.id}, {"handle", handle_of(object, "create")}}};
    if (is_done(done, "endpoint_create")) {
      all.push_back(
          {{"id", object.memory.at("endpoint")}, {"handle", handle_of(object, "endpoint_create")}});
    }
    return all;
  }

  json altered(const Object& object) const override {
    json other = object.memory.at("create_global");  // a local driver ignores the tunnel
    other["mtu"] = 1300;
    return other;
  }

  Result<std::vector<std::string>> existing(Run& run, Driver& driver) const override {
    const Outcome listed = driver.call(network("list"), json::object());
    SKEP_TRY(run.ok(listed));
    std::vector<std::string> ids;
    for (const json& one : listed.field("networks")) ids.push_back(one.at("network"));
    return ids;
  }

  std::vector<std::string> left_over(Run&, Driver& driver) const override {
    std::vector<std::string> found = made_here();
    const Outcome listed = driver.call(network("list"), json::object());
    for (const json& one : listed.field("endpoints")) {
      found.push_back("the endpoint " + one.dump());
    }
    return found;
  }

  std::vector<std::string> wrong_with(Run&, Driver& driver, const Object& object,
                                      const std::vector<std::string>& done) const override {
    if (!is_done(done, "endpoint_create")) return {};
    std::vector<std::string> wrong;
    const json made = object.replies.at("endpoint_create");
    const Outcome listed = driver.call(network("list"), json::object());
    const json endpoints = listed.field("endpoints");
    const auto here = std::ranges::count_if(endpoints, [&](const json& one) {
      return one.at("endpoint") == object.memory.at("endpoint") &&
             one.at("address") == made.at("address");
    });
    if (here != 1) wrong.push_back(fmt::format("its endpoint is listed {} times", here));
    if (!is_done(done, "join")) return wrong;
    Endpoint endpoint;
    endpoint.netns = object.memory.at("netns");
    endpoint.address = made.at("address");
    endpoint.address.resize(std::min(endpoint.address.find('/'), endpoint.address.size()));
    endpoint.mac = made.at("mac");
    endpoint.gateway = made.at("gateway");
    std::ranges::move(interface_faults(endpoint), std::back_inserter(wrong));
    const Outcome checked = driver.call(
        network("check"), {{"network", object.id}, {"endpoint", object.memory.at("endpoint")}});
    if (!checked.ok() || !checked.field("drift").empty()) {
      wrong.push_back("check says " + described(checked));
    }
    return wrong;
  }

  // After a network driver restarts, skep repeats all setup operations. That recreates networks
  // that the kernel no longer has, for example after a reboot.
  bool replayed_after_restart() const override { return true; }

  std::vector<Case> cases() const override {
    std::vector<Case> all;
    for (std::vector<Case> part :
         {network_endpoint_cases(), network_restart_cases(), network_global_cases()}) {
      std::ranges::move(part, std::back_inserter(all));
    }
    return all;
  }
};

}  // namespace

const host::Operation& network(std::string_view name) {
  return operation_of(SKEP_NETWORK_1, name);
}

Status network_possible(Run& run) {
  if (run.network() == Network::own) return {};
  return run.skip("network namespaces need root (CAP_SYS_ADMIN)");
}

bool is_global(const Driver& driver) {
  return driver.has(network("peers_apply"));
}

json network_request(const Run& run, int number, int prefix) {
  json request = profile(run).value("create", json::object());
  request["network"] = network_id(run, number);
  request["name"] = fmt::format("kit{}", number);
  request["subnet"] =
      fmt::format("{}.{}.0/{}", profile(run).value("subnets", "10.213"), number, prefix);
  return request;
}

std::string host_address(const json& create, size_t host) {
  const std::string subnet = create.at("subnet");
  return fmt::format("{}.{}", subnet.substr(0, subnet.rfind('.')), host);
}

json with_tunnel(json create, int number) {
  create.emplace("gateway", host_address(create, 1));
  create["tunnel"] = {{"id", 4096 + number}, {"port", 4789}, {"local", "127.0.0.1"}};
  return create;
}

Result<Net> make_network(Run& run, Driver& driver, int number, int prefix) {
  Net net{network_id(run, number), network_request(run, number, prefix), {}};
  if (is_global(driver)) net.create = with_tunnel(net.create, number);
  const Outcome made = driver.call(network("create"), net.create);
  SKEP_TRY(run.ok(made));
  net.handle = made.field("handle");
  return net;
}

std::function<Status(Run&)> on_network(Status (*check)(Run&, Driver&, const Net&)) {
  return [check](Run& run) -> Status {
    SKEP_TRY_ASSIGN(Driver* const driver, run.started());
    SKEP_TRY_ASSIGN(const Net net, make_network(run, *driver, 0));
    return check(run, *driver, net);
  };
}

json endpoint_request(const Driver& driver, const Net& net, const std::string& name, size_t host) {
  json request{{"network", net.id}, {"endpoint", net.id + "-" + name}};
  if (is_global(driver)) request["address"] = host_cidr(net.create, host);
  return request;
}

Result<Endpoint> make_endpoint(Run& run, Driver& driver, const Net& net, const std::string& name,
                               size_t first_host) {
  Endpoint endpoint;
  const size_t others = driver.call(network("list"), json::object()).field("endpoints").size();
  endpoint.create = endpoint_request(driver, net, name, first_host + others);
  endpoint.id = endpoint.create.at("endpoint");
  const Outcome made = driver.call(network("endpoint_create"), endpoint.create);
  SKEP_TRY(run.ok(made));
  endpoint.handle = made.field("handle");
  endpoint.address = made.text("address").substr(0, made.text("address").find('/'));
  endpoint.mac = made.text("mac");
  endpoint.gateway = made.text("gateway");
  endpoint.netns = fmt::format("{}/netns-{}", run.scratch(), name);
  return endpoint;
}

Result<Endpoint> attach(Run& run, Driver& driver, const Net& net, const std::string& name,
                        size_t first_host) {
  SKEP_TRY_ASSIGN(Endpoint endpoint, make_endpoint(run, driver, net, name, first_host));
  SKEP_TRY(make_netns(endpoint.netns));
  const Outcome joined = driver.call(network("join"), join_request(net, endpoint));
  SKEP_TRY(run.ok(joined));
  return endpoint;
}

json join_request(const Net& net, const Endpoint& endpoint) {
  return {{"network", net.id},
          {"endpoint", endpoint.id},
          {"netns", endpoint.netns},
          {"interface", kInterface}};
}

json named(const Net& net, const Endpoint& endpoint) {
  return {{"network", net.id}, {"endpoint", endpoint.id}};
}

Status take_away(Run& run, Driver& driver, const Net& net, const std::vector<Endpoint>& endpoints) {
  for (const Endpoint& endpoint : endpoints) {
    SKEP_TRY(run.ok(driver.call(network("leave"), named(net, endpoint))));
    SKEP_TRY(run.ok(driver.call(network("endpoint_remove"), named(net, endpoint))));
  }
  SKEP_TRY(run.ok(driver.call(network("remove"), {{"network", net.id}})));
  return run.none(made_here(), "nothing is left in the node's network");
}

Status restart(Run& run, Driver& driver, const std::vector<Net>& nets,
               const std::vector<Endpoint>& endpoints) {
  driver.kill();
  std::vector<json> objects;
  for (const Net& net : nets) objects.push_back({{"id", net.id}, {"handle", net.handle}});
  for (const Endpoint& one : endpoints) objects.push_back({{"id", one.id}, {"handle", one.handle}});
  return run.restart(driver, objects);
}

std::vector<std::string> interface_faults(const Endpoint& endpoint) {
  std::vector<std::string> faults;
  const Status looked = inside_netns(endpoint.netns, [&]() -> Status {
    const std::vector<InterfaceSeen> all = interfaces_seen();
    const auto found = std::ranges::find(all, kInterface, &InterfaceSeen::name);
    if (found == all.end()) {
      faults.push_back(fmt::format("there is no {}", kInterface));
      return {};
    }
    if (!found->up) faults.push_back(fmt::format("{} is down", kInterface));
    if (found->addresses != std::vector{endpoint.address}) {
      faults.push_back(fmt::format("its addresses are [{}], not {}",
                                   fmt::join(found->addresses, " "), endpoint.address));
    }
    if (found->mac != endpoint.mac) {
      faults.push_back(fmt::format("its MAC is {}, not {}", found->mac, endpoint.mac));
    }
    const std::string gateway = default_gateway(kInterface);
    if (gateway != endpoint.gateway) {
      faults.push_back(fmt::format("the default route leads to \"{}\", not to \"{}\"", gateway,
                                   endpoint.gateway));
    }
    return {};
  });
  if (!looked) faults.push_back(looked.error().message);
  return faults;
}

std::vector<std::string> interfaces_here() {
  std::vector<std::string> names;
  for (const InterfaceSeen& one : interfaces_seen()) names.push_back(one.name);
  return names;
}

bool reaches(const Endpoint& from, const Endpoint& to) {
  Result<Servers> server = Servers::listen_at({{to.netns, to.address}}, Transport::tcp);
  return server && server->call({from.netns, from.address}, to.address, Servers::kPort);
}

const Kind& network_kind() {
  static const NetworkKind kind;
  return kind;
}

}  // namespace skep::conformance
