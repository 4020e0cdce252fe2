// Tests where the leader sends a floating address, and the jobs that tell its provider.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/text.hpp"
#include "core/status/status.hpp"
#include "features/address/rules/choice.hpp"
#include "features/address/rules/orders.hpp"
#include "features/address/rules/requests.hpp"
#include "tests/sim/random.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;
using namespace std::chrono_literals;

namespace {

using Change = model::AddressChange::Kind;
using Kind = model::AddressSpec::Kind;
constexpr size_t kNodeCount = 4;
const model::Ipv4 kIp = *model::Ipv4::parse("203.0.113.7");

// Plays the nodes and the provider of one address. The first node is the manager.
struct AddressWorld : test::World {
  AddressWorld() : World(kNodeCount) {
    for (size_t index = 0; index < kNodeCount; ++index)
      REQUIRE(set_labels(index, {{"skep.public-ip", "192.0.2." + std::to_string(index + 1)}}));
  }

  std::string write(const model::AddressChange& change) {
    return test::message_of(
        ask(model::apply_feature_request, address::request_for(change), ids(), now()));
  }
  static model::AddressSpec spec_of(Kind kind) {
    if (kind == Kind::lan) return {"shop", kind, kIp};
    return {"shop",
            kind,
            kind == Kind::dns ? model::Ipv4() : kIp,
            kind == Kind::dns ? "shop.test" : "",
            "",
            "mover:1",
            {"move"}};
  }
  void add(Kind kind) {
    REQUIRE(write({Change::put, spec_of(kind)}) == "");
    run(2s);
  }
  model::FloatingAddress address() const { return store().cluster()->addresses.at(0); }
  std::string targets() const { return address::names_of(store(), address().targets); }
  std::string problem() const {
    for (const status::Problem& one : status::assess(store(), {now(), node(0)}).problems) {
      if (one.subject.kind == "address") return one.what + ": " + one.why;
    }
    return "";
  }

  void obey_orders() {
    for (const auto& [id, order] : address::orders_in(store(), now())) {
      const size_t index = index_of(id);
      address::Refusals refusals;
      if (off_lan.contains(index) && !order.addresses.empty())
        refusals[kIp] = {ErrorKind::conflict, "no interface"};
      holders.erase(index);
      if (!order.addresses.empty() && refusals.empty()) holders.insert(index);
      for (const auto& change :
           address::changes_for(store().cluster()->addresses, id, order, refusals))
        REQUIRE(write(change) == "");
    }
  }

  void run_job() {
    if (store().cluster()->addresses.empty() || !address().job_runs || provider == Provider::hangs)
      return;
    const store::Row<model::Task> task = tasks(address().job).at(0);
    if (!task->node || store().node(task->node)->is_down()) return;
    ++jobs;
    for (const std::string& line : store().spec_of(*task)->task.container.env) {
      if (provider == Provider::works)
        told[line.substr(0, line.find('='))] = line.substr(line.find('=') + 1);
    }
    const auto end =
        provider == Provider::works ? model::TaskState::complete : model::TaskState::failed;
    report_status(*task, {.state = end, .container = model::ContainerStatus()});
  }

  void run(std::chrono::seconds time) {
    for (; time > 0s; time -= 1s) {
      pass(1s);
      obey_orders();
      run_job();
    }
  }

  enum class Provider : uint8_t { works, refuses, hangs };
  Provider provider = Provider::works;
  std::map<std::string, std::string> told;  // the variables of the last job that has worked
  size_t jobs = 0;
  std::set<size_t> holders, off_lan;
};

}  // namespace

TEST_CASE_METHOD(AddressWorld,
                 "an address leaves a dead node at once on a LAN, and never moves back") {
  add(Kind::lan);
  REQUIRE(write({Change::move, {"shop"}, node(1)}) == "");
  run(2s);
  CHECK(holders == std::set<size_t>{1});
  lose(1);
  CHECK(targets() == "node1");
  regain(1);
  run(200s);
  CHECK(holders == std::set<size_t>{0});
}

TEST_CASE_METHOD(AddressWorld,
                 "a provider hears of a dead node after ten seconds, and of a drain at once") {
  add(Kind::routed);
  REQUIRE(write({Change::move, {"shop"}, node(1)}) == "");
  CHECK(!address().job_runs);  // its node doesn't have it yet
  run(2s);
  lose(1);
  run(9s);
  CHECK(told["SKEP_TARGET"] == "node2");
  run(3s);
  CHECK(told["SKEP_TARGET"] == "node1");
  REQUIRE(set_availability(0, model::NodeAvailability::drain));
  run(2s);
  CHECK(told["SKEP_TARGET"] == "node3");  // by a job on the only manager, which is drained
}

TEST_CASE_METHOD(
    AddressWorld,
    "a node gets its record back after a good minute, and a removed one loses its own") {
  add(Kind::dns);
  lose(2);
  run(12s);
  CHECK(told["SKEP_DOWN"] == "192.0.2.3");
  regain(2);
  run(58s);
  CHECK(targets() == "node1, node2, node4");
  run(4s);
  CHECK(told["SKEP_DOWN"] == "");
  REQUIRE(ask(requests::remove_node, node(3), /*force=*/true, now()));
  run(2s);
  CHECK(told["SKEP_UP"] == "192.0.2.1 192.0.2.2 192.0.2.3");
  CHECK(told["SKEP_DOWN"] == "192.0.2.4");
}

TEST_CASE_METHOD(AddressWorld, "a private address gets no record unless a label names it") {
  for (size_t index = 0; index < kNodeCount; ++index) {
    REQUIRE(set_labels(index, {}));
    edit(node(index), [](model::Node& one) { one.status.address = "10.0.0.5"; });
  }
  CHECK_THAT(write({Change::put, spec_of(Kind::dns)}),
             Catch::Contains("--label-add skep.public-ip=IP"));
}

TEST_CASE_METHOD(AddressWorld, "a job is repeated rarely, and after failures ever later") {
  add(Kind::routed);
  run(3600s);
  CHECK(jobs == 7);
  provider = Provider::refuses;
  run(3600s);
  CHECK(jobs <= 7 + 16);
  CHECK_THAT(problem(),
             Catch::StartsWith("address shop couldn't move if it had to: its job has failed"));
  provider = Provider::hangs;
  run(500s);
  CHECK_THAT(problem(), Catch::EndsWith("its job took over 3 minutes"));
  provider = Provider::works;
  run(500s);
  CHECK(problem() == "");
  CHECK(store().totals().replicas == 0);
}

TEST_CASE_METHOD(AddressWorld,
                 "an address passes over nodes on another LAN, and says if there is no other") {
  off_lan = {0, 1};
  add(Kind::lan);
  run(2s);
  CHECK(targets() == "node3");
  off_lan = {0, 1, 2, 3};
  run(6s);
  CHECK_THAT(problem(), Catch::EndsWith("no interface"));
  off_lan = {0, 2, 3};
  run(30s);
  CHECK(holders == std::set<size_t>{1});
}

TEST_CASE_METHOD(AddressWorld,
                 "a node that is about to restart gives an address up, unless it is the last") {
  add(Kind::lan);
  REQUIRE(write({Change::spare, {}, node(0)}) == "");
  CHECK(targets() == "node2");
  for (size_t index = 1; index < kNodeCount; ++index) lose(index);
  CHECK(targets() == "node1");
}

TEST_CASE_METHOD(AddressWorld,
                 "a removed address stays in the rows until its node has dropped it") {
  add(Kind::lan);
  REQUIRE(write({Change::move, {"shop"}, node(1)}) == "");
  run(2s);
  lose(1);
  REQUIRE(write({Change::remove, {"shop"}}) == "");
  run(2s);
  CHECK(address().is_removed);
  regain(1);
  run(2s);
  CHECK(holders.empty());
  CHECK(store().cluster()->addresses.empty());
}

TEST_CASE("after any faults, an address leads only to nodes that are up") {
  const Kind kind = GENERATE(Kind::lan, Kind::routed, Kind::dns);
  const uint64_t seed = GENERATE(range(1, 16));
  CAPTURE(kind, seed);
  sim::Random random(seed);
  AddressWorld world;
  world.add(kind);
  for (int step = 0; step < 25; ++step) {
    const size_t index = random.between(1, kNodeCount - 1);
    const uint64_t fault = random.below(6);
    if (fault < 2)
      world.store().node(world.node(index))->is_down() ? world.regain(index) : world.lose(index);
    if (fault == 2) world.forget_and_replan();
    if (fault == 3) world.provider = static_cast<AddressWorld::Provider>(random.below(3));
    if (fault == 4)
      world.write(
          {random.per_mille(500) ? Change::move : Change::spare, {"shop"}, world.node(index)});
    if (fault == 5)
      REQUIRE(world.set_availability(index, random.per_mille(500)
                                                ? model::NodeAvailability::drain
                                                : model::NodeAvailability::active));
    world.run(std::chrono::seconds(random.below(20)));
  }
  world.provider = AddressWorld::Provider::works;
  world.run(620s);
  CHECK(world.problem() == "");
  std::set<std::string> names;
  for (const model::AddressTarget& one : world.address().targets) {
    CHECK(address::why_unfit(world.address(), *world.store().node(one.node), world.now()) == "");
    CHECK((kind == Kind::dns || world.holders.contains(world.index_of(one.node))));
    names.insert(one.known_as);
  }
  if (kind != Kind::lan)
    CHECK(world.told[kind == Kind::dns ? "SKEP_UP" : "SKEP_TARGET"] ==
          model::join({names.begin(), names.end()}, " "));
  const auto is_up = [&](size_t index) {
    return world.store().node(world.node(index))->is_ready();
  };
  if (kind == Kind::lan) CHECK(std::ranges::count_if(world.holders, is_up) == 1);
}
