// Only missed heartbeats expire a lease, and not the leader's own lag or link.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/leases.hpp"

#include <catch2/catch.hpp>

using namespace skep;
using namespace std::chrono_literals;

namespace {

using dispatcher::Instant;
using Deaths = std::map<uint64_t, Instant>;  // by node number

// A leader that checks its leases whenever they ask for it, and nodes that beat every second.
struct LeaseHolder {
  // Node N beats N times 200 ms after each full second.
  explicit LeaseHolder(uint64_t nodes) {
    for (uint64_t node = 0; node < nodes; ++node) {
      leases.renew({{1, node}}, now);
      beating.insert(node);
    }
  }
  void run_until(Instant end) {
    for (; now < end; now += 10ms) {
      if (const auto due = leases.next_check(); due && *due <= now) {
        const dispatcher::Expiry expiry = leases.expire(now);
        for (const model::NodeId node : expiry.expired) deaths[node.bits.low] = now;
        in_wide_outage += expiry.in_wide_outage.size();
      }
      for (const uint64_t node : beating) {
        if (now % 1s == 200ms * node % 1s) leases.renew({{1, node}}, now);
      }
    }
  }

  dispatcher::Leases leases;
  Instant now{};
  std::set<uint64_t> beating;
  Deaths deaths;
  size_t in_wide_outage = 0;
};

}  // namespace

TEST_CASE("heartbeats renew a lease, and three missed ones expire it") {
  LeaseHolder leader(3);
  leader.run_until(2500ms);
  leader.beating.erase(1);
  leader.run_until(20s);
  CHECK(leader.deaths == Deaths{{1, 5200ms}});
}

TEST_CASE("leases grow with raft's election timeout, and shrink with it again") {
  LeaseHolder leader(3);
  leader.leases.set_timing({.lease_factor = 4});
  leader.run_until(2500ms);
  leader.beating.erase(1);
  leader.run_until(15s);
  leader.leases.set_timing({});
  leader.run_until(30500ms);
  leader.beating.erase(2);
  leader.run_until(60s);
  CHECK(leader.deaths == Deaths{{1, 14200ms}, {2, 33400ms}});
}

// Regression: only a stall that ended more than a heartbeat after an expiry was noticed.
TEST_CASE("a stalled leader expires no live node, whenever and however long it stalls",
          "[endurance]") {
  for (Instant begin = 5s; begin < 6s; begin += 100ms) {
    for (Instant length = 100ms; length < 6s; length += 100ms) {
      LeaseHolder leader(2);
      leader.run_until(begin);
      leader.now += length;
      leader.run_until(20s);
      REQUIRE(leader.deaths.empty());
    }
  }
}

TEST_CASE("a leader that keeps stalling still finds a dead node") {
  LeaseHolder leader(3);
  leader.beating.erase(2);
  for (int round = 0; round < 4; ++round) {
    leader.run_until(leader.now + 1s);
    leader.now += 5s;
  }
  CHECK(leader.deaths.size() == 1);
  CHECK(leader.deaths.contains(2));
}

TEST_CASE("when most nodes fall silent together, the leader waits ten heartbeats longer") {
  LeaseHolder leader(5);
  leader.run_until(2s);
  SECTION("a minority expires on time") {
    leader.beating = {0, 1, 2};
    leader.run_until(30s);
    CHECK(leader.deaths == Deaths{{3, 4600ms}, {4, 4800ms}});
  }
  SECTION("nodes that return are kept, and the others expire in the end") {
    leader.beating = {0};
    leader.run_until(12s);
    leader.beating = {0, 1, 2};
    leader.run_until(30s);
    CHECK(leader.deaths == Deaths{{3, 14600ms}, {4, 14800ms}});
  }
  SECTION("a node that returned has a normal lease again") {
    leader.beating = {0};
    leader.run_until(6s);
    leader.beating = {0, 1, 2, 3, 4};
    leader.run_until(7s);
    leader.beating.erase(1);
    leader.run_until(30s);
    CHECK(leader.deaths == Deaths{{1, 9200ms}});
  }
}

// Regression: only a silence that lasted until the first lease ended was noticed.
TEST_CASE("after a short cut of the leader's link, the slowest node has the time to reconnect") {
  LeaseHolder leader(4);
  leader.run_until(2s);
  leader.beating = {0};
  leader.run_until(3s);
  leader.beating = {0, 1};
  leader.run_until(4s);
  leader.beating = {0, 1, 2};
  leader.run_until(30s);
  CHECK(leader.deaths == Deaths{{3, 5200ms}});
}

// Regression: such a node was taken as a sign that the leader's link works.
TEST_CASE("a node with a long lease counts as silent") {
  LeaseHolder leader(3);
  leader.run_until(2s);
  leader.leases.renew({{1, 1}}, leader.now, 60s);
  leader.beating = {0};
  leader.run_until(30s);
  CHECK(leader.deaths == Deaths{{2, 14400ms}});
}

TEST_CASE("one silent node expires on time if the other silent ones were removed") {
  LeaseHolder leader(3);
  leader.run_until(2s);
  leader.beating = {0};
  leader.leases.forget({{1, 2}});
  leader.run_until(30s);
  CHECK(leader.deaths == Deaths{{1, 4200ms}});
}

TEST_CASE("an outage is wide if ten nodes and more than three quarters stay silent") {
  const auto in_wide_outage = [](uint64_t nodes, uint64_t returning) {
    LeaseHolder leader(nodes);
    leader.run_until(2s);
    leader.beating.clear();
    leader.run_until(10s);
    for (uint64_t node = 0; node < returning; ++node) leader.beating.insert(node);
    leader.run_until(30s);
    leader.beating.clear();  // too few nodes are left for a second wide outage
    leader.run_until(60s);
    CHECK(leader.deaths.size() == nodes);
    return leader.in_wide_outage;
  };
  CHECK(in_wide_outage(20, 4) == 16);
  CHECK(in_wide_outage(20, 5) == 0);
  CHECK(in_wide_outage(10, 1) == 0);
}

TEST_CASE("a request for a session suspends a lease") {
  LeaseHolder leader(3);
  const model::NodeId node{{1, 1}};
  leader.beating.erase(1);
  SECTION("until the last of the node's requests is answered") {
    leader.leases.suspend(node, leader.now);
    leader.leases.suspend(node, leader.now);
    leader.leases.resume(node, leader.now);
    leader.run_until(27s);
  }
  SECTION("and doesn't shorten it") {
    leader.leases.renew(node, leader.now, 30s);
    leader.leases.suspend(node, leader.now);
  }
  leader.leases.resume(node, leader.now);
  leader.run_until(40s);
  CHECK(leader.deaths == Deaths{{1, 30s}});
}

TEST_CASE("a node that announces downtime keeps its lease that long") {
  LeaseHolder leader(3);
  leader.leases.renew({{1, 1}}, 0s, 60s);
  leader.run_until(1s);  // a heartbeat still in flight
  leader.beating.erase(1);
  leader.run_until(70s);
  CHECK(leader.deaths == Deaths{{1, 60s}});
}

TEST_CASE("the lease grows with the number of nodes") {
  model::Cluster cluster;
  CHECK(dispatcher::timing_of(cluster, 200).first_lease() == 4s);
  CHECK(dispatcher::timing_of(cluster, 1'200).lease() == 3s);
  CHECK(dispatcher::timing_of(cluster, 10'000).lease() == 30s);
  CHECK(dispatcher::timing_of(cluster, 10'000).first_lease() == 62s);
  cluster.spec.heartbeat_period = 20s;
  CHECK(dispatcher::timing_of(cluster, 10'000).lease() == 60s);
}

TEST_CASE("the first lease stays long until the nodes have heard that the cluster shrank") {
  const model::Cluster cluster{};
  dispatcher::FirstLease lease;
  lease.follow(dispatcher::timing_of(cluster, 10'000), 0s);
  lease.follow(dispatcher::timing_of(cluster, 1'000), 100s);
  lease.follow(dispatcher::timing_of(cluster, 10), 101s);
  CHECK(lease.length(110s) == 62s);
  lease.follow(dispatcher::timing_of(cluster, 10), 161s);
  CHECK(lease.length(162s) == 4s);
}

TEST_CASE("a shorter period doesn't shorten a lease that was granted") {
  LeaseHolder leader(3);
  leader.leases.set_timing({10s, 10s});
  leader.run_until(1s);
  leader.leases.set_timing({});
  leader.run_until(11s);
  leader.beating.erase(0);
  leader.run_until(40s);
  CHECK(leader.deaths.at(0) >= 30s);
}

TEST_CASE("no lease expires while a crowd of nodes opens sessions") {
  LeaseHolder leader(3);
  leader.leases.set_timing({1s, 1s});
  leader.beating.erase(2);
  const auto death_with_sessions = [&](Instant gap, Instant last) {
    for (; leader.now <= last; leader.run_until(leader.now + gap)) {
      leader.leases.suspend({{1, 0}}, leader.now);
      leader.leases.resume({{1, 0}}, leader.now);
    }
    leader.run_until(60s);
    return leader.deaths.at(2);
  };
  SECTION("it expires once the crowd has passed") {
    CHECK(death_with_sessions(10ms, 10s) == 14s);
  }
  SECTION("nodes that are turned away are a crowd too") {
    for (; leader.now <= 10s; leader.run_until(leader.now + 10ms))
      leader.leases.note_arrival(leader.now);
    CHECK(death_with_sessions(1s, 0s) == 14s);
  }
  SECTION("an endless crowd doesn't hide a death") {
    CHECK(death_with_sessions(10ms, 50s) == 23s);
  }
  SECTION("a few sessions are no crowd") {
    CHECK(death_with_sessions(400ms, 10s) == 3s);
  }
  SECTION("a small cluster doesn't wait") {
    leader.leases.set_timing({});
    CHECK(death_with_sessions(10ms, 10s) == 3s);
  }
}

TEST_CASE("many leases that end together expire over several checks") {
  LeaseHolder leader(300);
  leader.beating.clear();
  leader.run_until(13s + 10ms);
  CHECK(leader.deaths.size() == dispatcher::kExpiriesMax);
  leader.run_until(13s + 30ms);
  CHECK(leader.deaths.size() == 300);
}
