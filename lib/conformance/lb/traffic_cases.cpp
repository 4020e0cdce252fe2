// Conformance cases for connections through a balancer: which backend they reach, and which changes
// they survive.
//
// Each case runs against a virtual IP (as lb.vip.*) and a published port (as lb.port.*), with TCP
// and UDP if the driver supports them. Cases about which clients can reach a port exist only as
// lb.port.*. No case waits for a change to settle: it must be in effect when `apply` returns.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdlib>

#include "lib/conformance/lb/lb_kind.hpp"
#include "lib/conformance/lb/testbed.hpp"
#include "lib/conformance/network/wiring.hpp"
#include "skep/lb.h"

namespace skep::conformance {
namespace {

// For the test that flows are spread evenly over the backends. The tolerance is six standard
// deviations of a backend's flow count if backends are chosen at random.
constexpr int kSpreadFlows = 300;
constexpr int kSpreadTolerance = 50;
// Enough flows to reach each of three backends: random balancing misses a given backend only once
// in ten million runs.
constexpr int kSampleFlows = 40;
// Generous timeouts: speed isn't tested, and an `apply` may load kernel modules on an emulated CPU.
constexpr int64_t kTrafficApplyMs = 30'000;
constexpr int kTrafficLimitS = 180;

// The fixture of the traffic cases: a balancer with one service, on a test network.
class TrafficRun {
 public:
  TrafficRun(Run& run, Driver& driver, Testbed bed)
      : run_(run), driver_(driver), bed_(std::move(bed)) {}

  Status begin(const json& protocols) {
    for (const std::string name : protocols) {
      const Transport transport = name == "tcp" ? Transport::tcp : Transport::udp;
      SKEP_TRY_ASSIGN(servers_[name], Servers::listen_at(bed_.backends, transport));
    }
    if (servers_.empty()) return run_.skip("the driver lists no protocol");
    return tell_everything();
  }

  Outcome end() { return driver_.call(lb("release"), {{"scope", bed_.scope}}); }

  Status spread() { return check_shares(std::vector<int>(3, kSpreadFlows / 3)); }

  Status source() {
    SKEP_TRY(hold_flows());
    for (const auto& [protocol, flow] : held_) {
      SKEP_TRY(run_.that(flow.source == bed_.client.address,
                         protocol + " from the client's address " + bed_.client.address,
                         "from " + flow.source));
    }
    return {};
  }

  Status removed() {
    SKEP_TRY(hold_flows());
    run_.when("the first backend was removed");
    take_first_backend();
    SKEP_TRY(apply(generation_));
    SKEP_TRY(check_first_is_avoided());
    SKEP_TRY(check_held_flows());
    run_.when("the service was removed");
    SKEP_TRY(apply(generation_, {{"remove", {bed_.service.at("service")}}}));
    return check_closed();
  }

  Status draining() {
    SKEP_TRY(hold_flows());
    run_.when("the first backend is draining");
    backends()[0]["draining"] = true;
    SKEP_TRY(apply(generation_));
    SKEP_TRY(check_first_is_avoided());
    return check_held_flows();
  }

  // Tests that the `cut` operation ends a backend's connections. As skepd does, the test first
  // removes the backend from the service.
  Status cut() {
    SKEP_TRY(hold_flows());
    run_.when("the first backend was removed and cut");
    const json request{{"scope", bed_.scope}, {"task", backends()[0].at("task")}};
    const std::map<std::string, Conversation> doomed = take_first_backend();
    SKEP_TRY(apply(generation_));
    SKEP_TRY(run_.ok(driver_.call(lb("cut"), request)));
    SKEP_TRY(check_held_flows());
    for (const auto& [protocol, flow] : doomed) {
      SKEP_TRY(run_.that(!flow.exchange(kPacketSilence), "the end of its " + protocol + " flows",
                         "the backend still answers"));
    }
    return {};
  }

  Status reapplied() {
    SKEP_TRY(hold_flows());
    run_.when("the service was upserted unchanged");
    SKEP_TRY(apply(generation_));
    SKEP_TRY(check_held_flows());
    run_.when("ingress tunnel, endpoints and the full state were sent again");
    SKEP_TRY(tell_everything());
    SKEP_TRY(check_held_flows());
    const Outcome checked = driver_.call(lb("check"), {{"scope", bed_.scope}});
    return run_.that(checked.field("drift") == json::array(), "no drift while traffic flows",
                     checked);
  }

  Status restarted() {
    SKEP_TRY(hold_flows());
    run_.when("no driver is running");
    driver_.stop();
    SKEP_TRY(check_held_flows());
    run_.when("the next driver has not had the full state yet");
    SKEP_TRY(driver_.load());
    SKEP_TRY(run_.ok(driver_.configure()));
    SKEP_TRY(run_.ok(driver_.restore_done({bed_.scope})));
    SKEP_TRY(driver_.until_ready());
    SKEP_TRY(hold_flows());
    run_.when("the next driver has had a full state without the first backend");
    take_first_backend();
    SKEP_TRY(tell_everything());
    SKEP_TRY(check_held_flows());
    return check_first_is_avoided();
  }

  Status released() {
    SKEP_TRY(hold_flows());
    run_.when("the scope was released");
    SKEP_TRY(run_.ok(end()));
    SKEP_TRY(check_closed());
    run_.when("the scope was set up again after its release");
    SKEP_TRY(tell_everything());
    return hold_flows();
  }

  Status allowed() {
    run_.when("the client's network is allowed");
    bed_.service["allow"] = json::array({"198.51.100.0/24", "192.0.0.0/16", "192.0.2.0/24"});
    SKEP_TRY(apply(generation_));
    SKEP_TRY(hold_flows());
    run_.when("only other networks are allowed");
    bed_.service["allow"] = json::array({"198.51.100.0/24", "192.0.2.3/32"});
    SKEP_TRY(apply(generation_));
    SKEP_TRY(check_closed());
    for (const auto& [protocol, servers] : servers_) {
      SKEP_TRY(run_.that(!held_.find(protocol)->second.exchange(kPacketSilence),
                         "silence on an open " + flow_text(protocol), "the backend still answers"));
    }
    run_.when("the list was removed");
    bed_.service.erase("allow");
    SKEP_TRY(apply(generation_));
    return hold_flows();
  }

  Status excepted() {
    run_.when("another address is excepted");
    for (json& port : bed_.service["ports"]) port["except"] = json::array({"127.0.0.1"});
    SKEP_TRY(apply(generation_));
    SKEP_TRY(hold_flows());
    run_.when("the address that the client calls is excepted");
    for (json& port : bed_.service["ports"]) port["except"].push_back(bed_.address);
    SKEP_TRY(apply(generation_));
    return check_closed();
  }

  Status closed() {
    SKEP_TRY(hold_flows());
    run_.when("the ports became closed ports");
    bed_.service["closed_ports"] = bed_.service.at("ports");
    bed_.service["ports"] = json::array();
    SKEP_TRY(apply(generation_));
    return check_closed();
  }

  Status reserved() {
    const Station node{kNodeNetns, "0.0.0.0"};
    SKEP_TRY_ASSIGN(const Socket stream, Socket::bound(node, Transport::tcp, bed_.port));
    SKEP_TRY_ASSIGN(const Socket datagrams, Socket::bound(node, Transport::udp, bed_.port));
    const uint32_t mark = SKEP_LB_RESERVED_MARK;
    if (setsockopt(datagrams.get(), SOL_SOCKET, SO_MARK, &mark, sizeof mark) != 0)
      return run_.skip("the kit may not mark a socket");
    run_.when("the host has reserved the port");
    return hold_flows();
  }

 private:
  json& backends() { return bed_.service["backends"]; }

  // Removes the first backend from the service. Also takes the connections to that backend out of
  // `held_`, the connections that the test keeps open, and returns one of them for each protocol.
  std::map<std::string, Conversation> take_first_backend() {
    backends().erase(0);
    std::map<std::string, Conversation> taken;
    for (auto& [protocol, flow] : held_) {
      if (flow.server == 0) taken[protocol] = std::move(flow);
    }
    std::erase_if(held_, [](const auto& entry) { return entry.second.server == 0; });
    return taken;
  }

  Status apply(int64_t base) { return apply(base, {{"upsert", json::array({bed_.service})}}); }
  Status apply(int64_t base, json change) {
    change.update(
        {{"scope", bed_.scope}, {"base_generation", base}, {"generation", ++generation_}});
    return run_.ok(driver_.call(lb("apply"), change, {kTrafficApplyMs, {}}));
  }

  Status tell_everything() {
    if (!bed_.ingress_tunnel.is_null()) {
      const json request{{"scope", bed_.scope}, {"ingress_tunnel", bed_.ingress_tunnel}};
      SKEP_TRY(run_.ok(driver_.call(lb("ingress_tunnel_set"), request)));
    }
    for (const json& endpoint : bed_.endpoints) {
      SKEP_TRY(run_.ok(driver_.call(lb("endpoint_attach"), endpoint)));
    }
    return apply(0);
  }

  std::string flow_text(const std::string& protocol) const {
    return fmt::format("{} flow to {}:{}", protocol, bed_.address, bed_.port);
  }

  Result<Conversation> open(const std::string& protocol) {
    Result<Conversation> flow = servers_.at(protocol).call(bed_.client, bed_.address, bed_.port);
    SKEP_TRY(run_.that(flow.has_value(), "a backend answers a new " + flow_text(protocol),
                       flow ? "" : flow.error().message));
    return flow;
  }

  // How many of `flows` new flows each backend gets.
  Result<std::vector<int>> tally(const std::string& protocol, int flows) {
    std::vector<int> counts(bed_.backends.size());
    for (int i = 0; i < flows; ++i) {
      SKEP_TRY_ASSIGN(const Conversation flow, open(protocol));
      ++counts[flow.server];
    }
    return counts;
  }

  Status hold_flows() {
    for (const auto& [protocol, servers] : servers_) {
      for (int i = 0; i < kSampleFlows; ++i) {
        SKEP_TRY_ASSIGN(Conversation flow, open(protocol));
        held_.emplace(protocol, std::move(flow));
      }
    }
    return {};
  }

  Status check_held_flows() {
    for (const auto& [protocol, flow] : held_) {
      const Status answered = flow.exchange();
      SKEP_TRY(run_.that(answered.has_value(),
                         fmt::format("an open {} stays with its backend {}", flow_text(protocol),
                                     bed_.backends[flow.server].address),
                         answered ? "" : answered.error().message));
    }
    return {};
  }

  Status check_shares(const std::vector<int>& shares) {
    const auto close = [](int count, int share) {
      return std::abs(count - share) <= kSpreadTolerance;
    };
    for (const auto& [protocol, servers] : servers_) {
      SKEP_TRY_ASSIGN(const std::vector<int> counts, tally(protocol, kSpreadFlows));
      SKEP_TRY(run_.that(
          std::ranges::equal(counts, shares, close),
          fmt::format("the backends get about {} {} flows", fmt::join(shares, ", "), protocol),
          fmt::format("they got {}", fmt::join(counts, ", "))));
    }
    return {};
  }

  Status check_first_is_avoided() {
    for (const auto& [protocol, servers] : servers_) {
      SKEP_TRY_ASSIGN(const std::vector<int> counts, tally(protocol, kSampleFlows));
      SKEP_TRY(run_.that(counts[0] == 0, "that backend gets no new " + flow_text(protocol),
                         fmt::format("it got {} of {}", counts[0], kSampleFlows)));
    }
    return {};
  }

  Status check_closed() {
    for (auto& [protocol, servers] : servers_) {
      SKEP_TRY(run_.that(!servers.call(bed_.client, bed_.address, bed_.port, kPacketSilence),
                         "no backend answers a new " + flow_text(protocol), "one did"));
    }
    return {};
  }

  Run& run_;
  Driver& driver_;
  Testbed bed_;
  int64_t generation_ = 0;
  std::map<std::string, Servers> servers_;         // by protocol
  std::multimap<std::string, Conversation> held_;  // open flows, by protocol
};

struct TrafficPath {
  const char* name;
  const char* capability;
  Result<Testbed> (*build)(const Run&, const json&);
};

struct TrafficCase {
  const char* name;
  Status (TrafficRun::*check)();
  Rule upheld;
  const char* capability = nullptr;
};

constexpr TrafficPath kVipPath = {"vip", "east_west", virtual_ip_testbed};
constexpr TrafficPath kPortPath = {"port", "ingress", published_port_testbed};

constexpr TrafficCase kTrafficTable[] = {
    {"spread", &TrafficRun::spread, {"lb.h apply", "new flows are spread evenly"}},
    {"source",
     &TrafficRun::source,
     {"lb.h keep_source", "backends see the client's address"},
     "keep_source"},
    {"removed", &TrafficRun::removed, {"lb.h apply", "what is removed gets no new flow"}},
    {"draining",
     &TrafficRun::draining,
     {"lb.h draining", "a draining backend keeps its flows and gets no new one"},
     "draining"},
    {"cut", &TrafficRun::cut, {"lb.h cut", "the flows of one backend end, and no others"}},
    {"reapply", &TrafficRun::reapplied, {"lb.h apply", "unchanged entries keep their flows"}},
    {"restart", &TrafficRun::restarted, {"lb.h restart", "flows outlive the driver"}},
    {"release", &TrafficRun::released, {"lb.h release", "a released scope balances nothing"}},
};

constexpr TrafficCase kPortTable[] = {
    {"allow",
     &TrafficRun::allowed,
     {"lb.h allow", "only allowed clients reach a port, also on open flows"},
     "allow_lists"},
    {"except",
     &TrafficRun::excepted,
     {"lb.h except", "a port takes no new flow at an excepted address"}},
    {"closed", &TrafficRun::closed, {"lb.h closed_ports", "a closed port doesn't answer"}},
    {"reserved",
     &TrafficRun::reserved,
     {"lb.h SKEP_LB_RESERVED_MARK", "the host's own sockets take no flows from a port"}},
};

Status run_traffic(Run& run, const TrafficPath& path, const TrafficCase& one) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const Outcome capabilities = driver->call(base("capabilities"), json::object());
  SKEP_TRY(run.ok(capabilities));
  for (const char* const needed : {path.capability, one.capability}) {
    if (needed == nullptr || capabilities.reply.value(needed, false)) continue;
    return run.skip(fmt::format("the driver lacks the capability {}", needed));
  }
  SKEP_TRY(wiring_possible(run));
  SKEP_TRY_ASSIGN(Testbed bed, path.build(run, capabilities.reply));
  TrafficRun traffic(run, *driver, std::move(bed));
  SKEP_TRY(traffic.begin(capabilities.field("protocols")));
  SKEP_TRY((traffic.*one.check)());
  return run.ok(traffic.end());
}

}  // namespace

std::vector<Case> lb_traffic_cases() {
  std::vector<Case> all;
  const auto add = [&all](const TrafficPath& path, const TrafficCase& one) {
    all.push_back({fmt::format("lb.{}.{}", path.name, one.name), std::string(one.upheld.sentence),
                   one.upheld, [path, one](Run& run) { return run_traffic(run, path, one); }});
    all.back().limit_s = kTrafficLimitS;
  };
  for (const TrafficCase& one : kTrafficTable) add(kVipPath, one);
  for (const TrafficCase& one : kTrafficTable) add(kPortPath, one);
  for (const TrafficCase& one : kPortTable) add(kPortPath, one);
  return all;
}

}  // namespace skep::conformance
