// A load balancer driver in C++: derive from BalancerDriver, override its operations, and end with
// SKEP_PLUGIN.
//
// skep/lb.h specifies each operation; the structs here have the same members. This layer validates
// every entry of a request (a port from 1 to 65535, a protocol, a policy). Apply::step() interprets
// the generations, so that all drivers treat them alike. The driver itself must leave unchanged
// entries untouched, add before removing, and adopt its kernel state after a restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <arpa/inet.h>

#include <algorithm>
#include <initializer_list>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "skep/cpp/base.hpp"
#include "skep/cpp/numbered.hpp"
#include "skep/lb.h"

namespace skep::sdk {

struct BalancerCapabilities {
  bool ingress = false;
  bool east_west = false;
  std::vector<std::string> protocols = {"tcp"};
  bool ipv6 = false;
  bool weights = false;
  bool affinity = false;
  bool keep_source = false;
  bool draining = false;
  bool needs_fabric = false;
  std::optional<int64_t> max_backends = std::nullopt;
  bool port_addresses = false;  // it honours LbPort::address
  bool allow_lists = false;     // it honours LbService::allow
};

struct LbEndpoint {
  std::string scope = {};
  std::string endpoint = {};
  std::string netns = {};  // empty if absent, like cgroup and mac
  std::string cgroup = {};
  std::optional<int64_t> ifindex = std::nullopt;
  std::vector<std::string> addresses = {};
  std::string mac = {};
  std::string interface = {};
  std::string task = {};  // its name as a backend; empty if absent

  bool operator==(const LbEndpoint&) const = default;
};

struct LbPort {
  std::string protocol = {};
  int64_t published = 0;
  int64_t target = 0;
  std::string mode = "ingress";
  std::string address = {};  // the node's only address at which it answers; empty: all
  std::vector<std::string> except = {};  // addresses of the node at which it doesn't

  bool operator==(const LbPort&) const = default;
};

struct LbBackend {
  std::string task = {};
  std::string address = {};
  std::optional<int64_t> port = std::nullopt;  // defaults to the target port
  std::string node = {};
  int64_t weight = 1;
  bool draining = false;
  std::string node_address = {};  // empty if absent, like mac
  std::string mac = {};
  // Its own targets, by protocol and published port. 0: it is draining for that port.
  std::map<std::pair<std::string, int64_t>, int64_t> targets = {};

  // Where it listens for a port of its service; 0 if it gets no new flows of that port.
  int64_t target_of(const LbPort& asked) const {
    const auto own = targets.find({asked.protocol, asked.published});
    return own != targets.end() ? own->second : port.value_or(asked.target);
  }
  bool operator==(const LbBackend&) const = default;
};

struct LbService {
  std::string service = {};
  std::vector<std::string> vips = {};
  std::vector<LbPort> ports = {};
  std::string policy = "maglev";
  int64_t affinity_s = 0;
  std::vector<LbBackend> backends = {};
  std::vector<LbPort> closed_ports = {};  // its local backends serve them for other nodes only
  std::vector<std::string> allow = {};    // CIDRs of the only clients of its ports; empty: all

  bool operator==(const LbService&) const = default;
};

using LbApply = Apply<LbService>;

// How packets get to other nodes; see `fabric` in skep/network.h.
struct LbFabric {
  std::string kind = {};
  std::string device = {};
  std::string address = {};
  int64_t mtu = 0;
  std::string netns = {};  // empty: the node's

  bool operator==(const LbFabric&) const = default;
};

struct LbFailedService {
  std::string service = {};
  std::string reason = {};
};

// The error that apply throws when some services failed and the others are in force.
inline Failure some_services_failed(const std::vector<LbFailedService>& services) {
  json failed = json::array();
  for (const LbFailedService& one : services) {
    failed.push_back({{"service", one.service}, {"reason", one.reason}});
  }
  const std::string first = services.empty() ? "" : ": " + services.front().reason;
  return Failure(SKEP_E_INTERNAL, std::to_string(services.size()) + " services failed" + first,
                 {{"failed", std::move(failed)}});
}

struct LbState {
  int64_t generation = 0;
  std::vector<LbService> services = {};
};

struct LbServiceStats {
  std::string service = {};
  std::optional<int64_t> packets = std::nullopt;
  std::optional<int64_t> bytes = std::nullopt;
  std::optional<int64_t> connections = std::nullopt;
};

// A table in which a driver remembers flows. Scopes that share one report the same name.
struct LbTableStats {
  std::string name = {};
  int64_t used = 0;
  std::optional<int64_t> capacity = std::nullopt;
  std::optional<int64_t> evicted = std::nullopt;  // for lack of room, since the table was made
};

class BalancerDriver : public BaseDriver {
 public:
  static constexpr const char* plugin_interfaces = SKEP_BASE_1 " " SKEP_LB_1;

  virtual BalancerCapabilities capabilities() = 0;
  virtual void endpoint_attach(const LbEndpoint& endpoint) = 0;
  virtual void endpoint_detach(const std::string& scope, const std::string& endpoint) = 0;
  // Returns the generation now in force. See LbApply::step and some_services_failed.
  virtual int64_t apply(const LbApply& request) = 0;
  // Ends the flows to this backend and returns how many there were.
  virtual int64_t cut(const std::string& scope, const std::string& task) = 0;
  // The state in force, read from the data plane. SKEP_E_NOTFOUND if nothing was ever applied.
  virtual LbState in_force(const std::string& scope) = 0;
  // One message per difference between the state in force and the applied state. Read-only: the
  // host repairs by repeating fabric_set, endpoint_attach and a full apply.
  virtual std::vector<std::string> check(const std::string& scope) = 0;
  virtual std::vector<LbServiceStats> stats(const std::string& scope) = 0;
  // Optional: the rest of the reply to `stats`.
  virtual std::vector<LbTableStats> table_stats(const std::string& /*scope*/) { return {}; }
  // SKEP_E_NOTFOUND counts as success, here and in endpoint_detach.
  virtual void release(const std::string& scope) = 0;
  // Optional (capability needs_fabric).
  virtual void fabric_set(const std::string& /*scope*/, const LbFabric&) {
    throw Failure(SKEP_E_UNIMPLEMENTED, "this driver needs no fabric");
  }
  // After a start, for each scope that the host knows; the full state follows as an apply.
  virtual void restore(const std::string& scope) { (void)scope; }

  template <class D>
  static const void* table_of(std::string_view id) {
    if (id == SKEP_BASE_1) return base_table<D>();
    return id == SKEP_LB_1 ? lb_table<D>() : nullptr;
  }

 private:
  using Me = BalancerDriver;
  template <class D>
  static const skep_lb_1* lb_table() {
    static const skep_lb_1 table = {
        sizeof table,
        0,
        op<&Me::call_attach>,
        op<&Me::call_detach>,
        op<&Me::call_apply>,
        op<&Me::call_cut>,
        op<&Me::call_dump>,
        op<&Me::call_check>,
        op<&Me::call_stats>,
        op<&Me::call_release>,
        if_overridden<&D::fabric_set, &Me::fabric_set, &Me::call_fabric_set>()};
    return &table;
  }

  json capabilities_document() override {
    const BalancerCapabilities has = capabilities();
    json document = {{"ingress", has.ingress},
                     {"east_west", has.east_west},
                     {"protocols", has.protocols},
                     {"ipv6", has.ipv6},
                     {"weights", has.weights},
                     {"affinity", has.affinity},
                     {"keep_source", has.keep_source},
                     {"draining", has.draining},
                     {"needs_fabric", has.needs_fabric}};
    if (has.port_addresses) document["port_addresses"] = true;
    if (has.allow_lists) document["allow_lists"] = true;
    if (has.max_backends) document["max_backends"] = *has.max_backends;
    return document;
  }
  void restore_object(const Members& object) override { restore(object.id("id")); }

  // ---- requests ----
  static std::string one_of(const Members& members, std::string_view name,
                            std::initializer_list<std::string_view> words,
                            std::string_view fallback) {
    std::string word = fallback.empty() ? members.text(name) : members.text(name, fallback);
    if (std::find(words.begin(), words.end(), word) != words.end()) return word;
    std::string known;
    for (const std::string_view one : words) {
      known += (known.empty() ? "\"" : ", \"") + std::string(one) + "\"";
    }
    throw Failure(SKEP_E_INVALID, "\"" + members.path_to(name) + "\" must be one of " + known);
  }
  // An IP address or, if with_prefix is set, an address with a prefix length.
  static std::string checked_address(const std::string& text, const std::string& path,
                                     bool with_prefix) {
    const size_t slash = with_prefix ? text.find('/') : std::string::npos;
    const std::string address = text.substr(0, slash);
    in6_addr ignored = {};
    const bool v4 = inet_pton(AF_INET, address.c_str(), &ignored) == 1;
    bool fine = v4 || inet_pton(AF_INET6, address.c_str(), &ignored) == 1;
    if (with_prefix) {
      const std::string prefix = slash == std::string::npos ? "" : text.substr(slash + 1);
      fine = fine && !prefix.empty() && prefix.size() <= 3 &&
             prefix.find_first_not_of("0123456789") == std::string::npos &&
             std::stoi(prefix) <= (v4 ? 32 : 128);
    }
    if (fine) return text;
    throw Failure(SKEP_E_INVALID,
                  "\"" + path + "\" must be an IP address" + (with_prefix ? " with a prefix" : ""));
  }
  static std::vector<std::string> addresses(const Members& members, std::string_view name,
                                            bool with_prefix) {
    std::vector<std::string> list = members.texts(name);
    for (const std::string& one : list) checked_address(one, members.path_to(name), with_prefix);
    return list;
  }
  static LbPort read_port(const Members& members) {
    LbPort port = {one_of(members, "protocol", {"tcp", "udp", "sctp"}, ""),
            members.integer_within("published", 1, 65535),
            members.integer_within("target", 1, 65535),
            one_of(members, "mode", {"ingress", "host"}, "ingress")};
    if (members.has("address"))
      port.address = checked_address(members.text("address"), members.path_to("address"), false);
    port.except = addresses(members, "except", false);
    return port;
  }
  static LbPort read_target(const Members& members) {
    return {one_of(members, "protocol", {"tcp", "udp", "sctp"}, ""),
            members.integer_within("published", 1, 65535),
            members.integer_within("target", 0, 65535)};
  }
  static LbBackend read_backend(const Members& members) {
    LbBackend backend = {
        members.id("task"),
        checked_address(members.text("address"), members.path_to("address"), false), std::nullopt,
        members.text("node", "")};
    if (members.has("port")) backend.port = members.integer_within("port", 1, 65535);
    backend.weight = members.integer_within("weight", 1, 0, most);
    backend.draining = one_of(members, "state", {"active", "draining"}, "active") == "draining";
    if (members.has("node_address")) {
      backend.node_address =
          checked_address(members.text("node_address"), members.path_to("node_address"), false);
    }
    backend.mac = members.text("mac", "");
    for (const LbPort& own : members.objects("targets", read_target))
      backend.targets[{own.protocol, own.published}] = own.target;
    return backend;
  }
  static LbService read_service(const Members& members) {
    members.with({"ports", "backends"});
    return {members.id("service"),
            addresses(members, "vips", false),
            members.objects("ports", read_port),
            one_of(members, "policy", {"maglev", "rr", "wrr"}, "maglev"),
            members.integer_within("affinity_s", 0, 0, most),
            members.objects("backends", read_backend),
            members.objects("closed_ports", read_port),
            addresses(members, "allow", true)};
  }

  // ---- replies ----
  static json document_of(const std::vector<LbPort>& list) {
    json ports = json::array();
    for (const LbPort& port : list) {
      ports.push_back({{"protocol", port.protocol},
                       {"published", port.published},
                       {"target", port.target},
                       {"mode", port.mode}});
      if (!port.address.empty()) ports.back()["address"] = port.address;
      if (!port.except.empty()) ports.back()["except"] = port.except;
    }
    return ports;
  }
  static json document_of(const LbService& service) {
    json backends = json::array();
    for (const LbBackend& backend : service.backends) {
      json entry = {{"task", backend.task},
                    {"address", backend.address},
                    {"weight", backend.weight},
                    {"state", backend.draining ? "draining" : "active"}};
      if (backend.port) entry["port"] = *backend.port;
      if (!backend.node.empty()) entry["node"] = backend.node;
      if (!backend.node_address.empty()) entry["node_address"] = backend.node_address;
      if (!backend.mac.empty()) entry["mac"] = backend.mac;
      for (const auto& [port, target] : backend.targets) {
        entry["targets"].push_back(
            {{"protocol", port.first}, {"published", port.second}, {"target", target}});
      }
      backends.push_back(std::move(entry));
    }
    json document = {{"service", service.service},          {"vips", service.vips},
                     {"ports", document_of(service.ports)}, {"policy", service.policy},
                     {"affinity_s", service.affinity_s},    {"backends", std::move(backends)}};
    if (!service.closed_ports.empty()) document["closed_ports"] = document_of(service.closed_ports);
    if (!service.allow.empty()) document["allow"] = service.allow;
    return document;
  }

  // ---- operations ----
  json call_attach(const json& document) {
    check_in_service();
    const Members members(document);
    LbEndpoint endpoint = {members.id("scope"), members.id("endpoint"), members.text("netns", ""),
                           members.text("cgroup", "")};
    if (members.has("ifindex")) endpoint.ifindex = members.integer_within("ifindex", 1, most);
    endpoint.addresses = addresses(members.with({"addresses"}), "addresses", true);
    endpoint.mac = members.text("mac", "");
    endpoint.interface = members.text("interface", "");
    endpoint.task = members.text("task", "");
    endpoint_attach(endpoint);
    return json::object();
  }
  json call_detach(const json& document) {
    check_in_service();
    const Members members(document);
    const std::string scope = members.id("scope");
    const std::string endpoint = members.id("endpoint");
    absent_is_done([&] { endpoint_detach(scope, endpoint); });
    return json::object();
  }
  json call_apply(const json& document) {
    check_in_service();
    const Members members(document);
    return pages_.take(members.id("scope"), members, read_service,
                       [this](const LbApply& change) { return apply(change); });
  }
  json call_fabric_set(const json& document) {
    check_in_service();
    const Members members(document);
    const std::string scope = members.id("scope");
    const Members fabric = members.with({"fabric"}).object("fabric");
    fabric_set(scope, {fabric.text("kind"), fabric.text("device"),
                       checked_address(fabric.text("address"), fabric.path_to("address"), false),
                       fabric.integer_within("mtu", 68, 65535), fabric.text("netns", "")});
    return json::object();
  }
  json call_cut(const json& document) {
    check_in_service();
    const Members members(document);
    const std::string scope = members.id("scope");
    return {{"cut", cut(scope, members.id("task"))}};
  }
  json call_dump(const json& document) {
    check_in_service();
    const LbState state = in_force(Members(document).id("scope"));
    json services = json::array();
    for (const LbService& service : state.services) services.push_back(document_of(service));
    return {{"generation", state.generation}, {"services", std::move(services)}};
  }
  json call_check(const json& document) {
    check_in_service();
    return {{"drift", check(Members(document).id("scope"))}};
  }
  json call_stats(const json& document) {
    check_in_service();
    const std::string scope = Members(document).id("scope");
    json services = json::array();
    for (const LbServiceStats& one : stats(scope)) {
      json entry = {{"service", one.service}};
      if (one.packets) entry["packets"] = *one.packets;
      if (one.bytes) entry["bytes"] = *one.bytes;
      if (one.connections) entry["connections"] = *one.connections;
      services.push_back(std::move(entry));
    }
    json reply = {{"services", std::move(services)}};
    for (const LbTableStats& table : table_stats(scope)) {
      json entry = {{"name", table.name}, {"used", table.used}};
      if (table.capacity) entry["capacity"] = *table.capacity;
      if (table.evicted) entry["evicted"] = *table.evicted;
      reply["tables"].push_back(std::move(entry));
    }
    return reply;
  }
  json call_release(const json& document) {
    check_in_service();
    const std::string scope = Members(document).id("scope");
    pages_.forget(scope);
    absent_is_done([&] { release(scope); });
    return json::object();
  }

  static constexpr int64_t most = std::numeric_limits<int64_t>::max();
  detail::Pages<LbService> pages_;
};

}  // namespace skep::sdk
