// Only missed heartbeats expire a lease.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/dispatcher/leases.hpp"

using namespace skep;
using namespace std::chrono_literals;
using dispatcher::Leases;

namespace {
const model::NodeId kNode{{0, 1}};
const model::NodeId kOther{{0, 2}};
}  // namespace

TEST_CASE("heartbeats renew a lease, and three missed ones expire it") {
  Leases leases(1s);
  leases.renew(kNode, 0s);
  leases.renew(kOther, 0s);
  leases.renew(kNode, 2s);
  CHECK(leases.expire(2999ms).empty());
  CHECK(leases.expire(3s) == std::vector<model::NodeId>{kOther});
  CHECK(leases.expire(4999ms).empty());
  CHECK(leases.expire(5s) == std::vector<model::NodeId>{kNode});
  CHECK_FALSE(leases.next_expiry());
}

TEST_CASE("a stalled leader expires no lease") {
  Leases leases(1s);
  leases.renew(kNode, 0s);
  leases.renew(kOther, 1s);
  CHECK(leases.expire(30s).empty());
  CHECK(leases.expire(32999ms).empty());
  leases.renew(kOther, 32s);
  CHECK(leases.expire(33s) == std::vector<model::NodeId>{kNode});
}

TEST_CASE("a node that announces downtime keeps its lease that long") {
  Leases leases(1s);
  leases.renew(kNode, 0s, 60s);
  leases.renew(kNode, 1s);  // a heartbeat still in flight
  CHECK(leases.expire(59s).empty());
  CHECK(leases.next_expiry() == dispatcher::Instant(60s));
  CHECK(leases.expire(60s).size() == 1);
}
