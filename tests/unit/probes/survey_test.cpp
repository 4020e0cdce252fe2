// Whole clusters of surveys, which probe each other in rounds over a network that the test
// controls.
// SPDX-License-Identifier: Apache-2.0
#include "core/probes/survey.hpp"

#include <algorithm>
#include <catch2/catch.hpp>
#include <functional>

namespace skep::probes {
namespace {

using NodeSet = std::set<model::NodeId>;

model::NodeId node_at(size_t index) {
  return {{7, index}};
}

constexpr model::TaskId kEndedTask{{9, 1}};

struct ProbingCluster {
  explicit ProbingCluster(size_t size) : surveys(size) {
    NodeSet all;
    for (size_t at = 0; at < size; ++at) all.insert(node_at(at));
    for (size_t at = 0; at < size; ++at) {
      NodeSet others = all;
      others.erase(node_at(at));
      surveys[at].set_nodes(node_at(at), std::move(others));
    }
  }

  void set_managed(bool managed) {
    for (Survey& survey : surveys) survey.set_managed(managed);
  }

  // All nodes of a round see the notes from before it.
  void run(size_t rounds) {
    for (; rounds > 0; --rounds) {
      std::vector<std::optional<std::string>> notes;
      for (const Survey& survey : surveys) notes.emplace_back(survey.note());
      for (const auto& [at, note] : forced_notes) notes[at] = note;
      for (size_t from = 0; from < surveys.size(); ++from) {
        if (dead.contains(from)) continue;
        const NodeSet probed = surveys[from].begin_round();
        most_probed = std::max(most_probed, probed.size());
        std::vector<Answer> answers;
        for (const model::NodeId id : probed) {
          const size_t to = id.bits.low;
          if (!dead.contains(to) && !closed(from, to)) answers.push_back({id, mtu, notes[to]});
        }
        surveys[from].end_round(probed, answers);
      }
    }
  }

  // The living nodes that have exactly these losses, settled or not.
  size_t having(const Losses& losses) const {
    size_t count = 0;
    for (size_t at = 0; at < surveys.size(); ++at) {
      const Losses own = surveys[at].losses();
      if (!dead.contains(at) && own.silent == losses.silent && own.tasks == losses.tasks) ++count;
    }
    return count;
  }

  std::vector<Survey> surveys;
  std::set<size_t> dead;
  std::function<bool(size_t, size_t)> closed = [](size_t, size_t) { return false; };
  uint32_t mtu = 0;
  std::map<size_t, std::optional<std::string>> forced_notes;
  size_t most_probed = 0;  // by one node in one round
};

TEST_CASE("a node of a healthy cluster probes a fixed number of others in a round") {
  ProbingCluster cluster(200);
  cluster.run(3);
  CHECK(cluster.most_probed == kSweptManaged);
  CHECK(!cluster.surveys[0].urgent());
  cluster.set_managed(false);
  cluster.run(10);
  CHECK(cluster.most_probed == kSweptUnmanaged);
  CHECK(cluster.having({}) == 200);
}

TEST_CASE("without a manager 500 nodes learn of a dead node and a dead task in 12 rounds",
          "[endurance]") {
  ProbingCluster cluster(500);
  cluster.set_managed(false);
  cluster.dead = {0};
  cluster.surveys[1].set_own_losses({kEndedTask});
  cluster.run(12);
  Losses losses{NodeSet{node_at(0)}};
  losses.tasks[node_at(1)] = {kEndedTask};
  CHECK(cluster.having(losses) == 499);
  CHECK(cluster.most_probed <= kSweptUnmanaged + 2);
  cluster.dead.clear();
  cluster.run(10);
  losses.silent.clear();
  CHECK(cluster.having(losses) == 500);
}

TEST_CASE("the loss of a fifth of the nodes is known to all others in 12 rounds") {
  ProbingCluster cluster(200);
  cluster.set_managed(false);
  Losses losses;
  for (size_t at = 0; at < 40; ++at) {
    cluster.dead.insert(at);
    losses.silent.insert(node_at(at));
  }
  cluster.run(12);
  CHECK(cluster.having(losses) == 160);
}

TEST_CASE("with a manager, or during an election, only nodes that stay silent are avoided") {
  ProbingCluster cluster(3);
  cluster.dead = {2};
  cluster.surveys[1].set_own_losses({kEndedTask});
  cluster.run(kRoundsToConfirm - 1);
  CHECK(cluster.having({}) == 2);
  cluster.run(20);
  CHECK(cluster.surveys[0].faults() == std::vector<Fault>{{node_at(2), 0, true}});
  CHECK(cluster.surveys[0].losses() == Losses{NodeSet{node_at(2)}, {}, NodeSet{node_at(2)}});
  cluster.set_managed(false);
  cluster.run(2);
  CHECK(cluster.having({NodeSet{node_at(2)}}) == 2);
  cluster.set_managed(true);
  cluster.dead = {1};
  cluster.run(1);
  CHECK(cluster.having({}) == 2);
}

TEST_CASE("losses outlast the manager's return until it has had time to notice them") {
  ProbingCluster cluster(3);
  cluster.set_managed(false);
  cluster.dead = {2};
  cluster.surveys[1].set_own_losses({kEndedTask});
  cluster.run(kRoundsToConfirm);
  cluster.set_managed(true);
  cluster.run(kRoundsOfOverlap - 1);
  Losses losses{NodeSet{node_at(2)}};
  losses.tasks[node_at(1)] = {kEndedTask};
  CHECK(cluster.having(losses) == 2);
  cluster.run(1);
  losses.tasks.clear();
  CHECK(cluster.having(losses) == 2);
}

TEST_CASE("losses settle after 15 rounds, but not for a node that hears nobody") {
  ProbingCluster cluster(4);
  cluster.set_managed(false);
  cluster.dead = {3};
  cluster.closed = [](size_t from, size_t) { return from == 2; };
  cluster.surveys[1].set_own_losses({kEndedTask});
  cluster.run(14);
  for (const Survey& survey : cluster.surveys) CHECK(survey.losses().settled.empty());
  cluster.run(2);
  CHECK(cluster.surveys[0].losses().settled == NodeSet{node_at(1), node_at(3)});
  CHECK(cluster.surveys[1].losses().settled == NodeSet{node_at(1), node_at(3)});
  CHECK(cluster.surveys[2].losses().settled.empty());
}

TEST_CASE("with a manager, the loss of a node behind a closed tunnel settles until it answers") {
  ProbingCluster cluster(2);
  cluster.closed = [](size_t, size_t) { return true; };
  cluster.run(14);
  CHECK(cluster.surveys[0].losses().settled.empty());
  cluster.run(2);
  CHECK(cluster.surveys[0].losses().settled == NodeSet{node_at(1)});
  cluster.closed = [](size_t, size_t) { return false; };
  cluster.run(1);
  CHECK(cluster.surveys[0].losses() == Losses());
}

TEST_CASE("a node whose skepd is down is alive, and its lost tasks stay lost") {
  ProbingCluster cluster(3);
  cluster.set_managed(false);
  cluster.surveys[1].set_own_losses({kEndedTask});
  cluster.run(5);
  Losses losses;
  losses.tasks[node_at(1)] = {kEndedTask};
  cluster.forced_notes[1] = std::nullopt;
  cluster.run(20);
  CHECK(cluster.having(losses) == 3);
  cluster.forced_notes[1] = "";  // it has started, and not yet read its tasks
  cluster.run(1);
  CHECK(cluster.having(losses) == 3);
}

// As in Consul 916, where one overloaded member had healthy ones declared dead.
TEST_CASE("a node that hears nobody, or lies, changes no other node's view") {
  ProbingCluster cluster(30);
  cluster.set_managed(false);
  cluster.closed = [](size_t from, size_t) { return from == 0; };
  std::string lies = "no:word : ";
  for (size_t at = 2; at < 30; ++at) lies += node_at(at).str() + ":- ";
  cluster.forced_notes[1] = lies;
  cluster.run(30);
  CHECK(cluster.having({}) == 29);
}

TEST_CASE("probes that couldn't be sent, and short outages, are no fault") {
  ProbingCluster cluster(2);
  for (int outage = 0; outage < 3; ++outage) {
    cluster.dead = {1};
    cluster.run(kRoundsToConfirm - 1);
    cluster.surveys[0].begin_round();
    cluster.surveys[0].end_round({}, {});
    CHECK(cluster.surveys[0].faults().empty());
    CHECK(cluster.surveys[0].urgent());
    cluster.dead.clear();
    cluster.run(1);
  }
  CHECK(!cluster.surveys[0].urgent());
}

TEST_CASE("a node with a closed port is cut off, and those that fail to reach it are not") {
  ProbingCluster cluster(3);
  cluster.closed = [](size_t from, size_t to) { return from == 2 || to == 2; };
  cluster.run(kRoundsToConfirm);
  CHECK(cluster.surveys[2].cut_off());
  CHECK(!cluster.surveys[0].cut_off());
  cluster.closed = [](size_t from, size_t to) { return from + to == 3; };
  cluster.run(1);
  CHECK(!cluster.surveys[2].cut_off());
  CHECK(cluster.surveys[2].faults() == std::vector<Fault>{{node_at(1), 0, true}});
}

// Regression: the survivor was left out of placement until the leader had marked the others down.
TEST_CASE("the only survivor isn't cut off while the leader still waits for the others") {
  ProbingCluster cluster(3);
  cluster.run(1);
  cluster.dead = {1, 2};
  cluster.surveys[0].set_managed(false);  // until `swarm init --force-new-cluster`
  cluster.run(30);
  cluster.surveys[0].set_managed(true);
  cluster.run(kTimeoutRounds - 1);
  CHECK(!cluster.surveys[0].cut_off());
  CHECK(cluster.surveys[0].urgent());
  cluster.run(1);
  CHECK(cluster.surveys[0].cut_off());
}

TEST_CASE("a node whose link was down doesn't tell the manager that it is cut off") {
  ProbingCluster cluster(3);
  cluster.surveys[0].set_managed(false);
  cluster.closed = [](size_t from, size_t to) { return from == 0 || to == 0; };
  cluster.run(20);
  cluster.surveys[0].set_managed(true);
  cluster.run(1);
  CHECK(!cluster.surveys[0].cut_off());
  CHECK(!cluster.surveys[0].faults().at(0).lasting);
}

TEST_CASE("a small MTU is a fault, but neither a death nor a reason to be cut off") {
  ProbingCluster cluster(2);
  cluster.mtu = 1350;
  cluster.run(kRoundsToConfirm);
  cluster.mtu = 1230;  // the echo of 1350 bytes was lost by chance
  cluster.run(1);
  CHECK(cluster.surveys[0].faults() == std::vector<Fault>{{node_at(1), 1350, true}});
  CHECK(!cluster.surveys[0].cut_off());
  cluster.set_managed(false);
  cluster.run(10);
  CHECK(cluster.having({}) == 2);
}

TEST_CASE("an examination ends with a verdict from probes that were sent after it began") {
  ProbingCluster cluster(100);
  Survey& survey = cluster.surveys[0];
  const NodeSet earlier = survey.begin_round();
  survey.examine({*earlier.begin()});
  survey.end_round(earlier, {Answer{*earlier.begin()}});
  CHECK(survey.examining());
  cluster.dead = {50};
  survey.examine({});
  cluster.run(kRoundsToConfirm + 1);
  CHECK(!survey.examining());
  CHECK(survey.faults() == std::vector<Fault>{{node_at(50), 0, true}});
}

// As in Cilium 5185, where nodes that had left stayed unreachable.
TEST_CASE("a node that is down or has left is forgotten") {
  ProbingCluster cluster(3);
  cluster.dead = {1, 2};
  cluster.run(kRoundsToConfirm);
  cluster.surveys[0].set_nodes(node_at(0), {});
  cluster.surveys[0].examine({});
  CHECK(cluster.surveys[0].faults().empty());
  CHECK(!cluster.surveys[0].cut_off());
  CHECK(cluster.surveys[0].begin_round().empty());
}

TEST_CASE("a note stays within the contract's size", "[endurance]") {
  ProbingCluster cluster(100);
  cluster.set_managed(false);
  std::set<model::TaskId> many;
  for (uint64_t number = 0; number < 500; ++number) many.insert(model::TaskId{{9, number}});
  for (Survey& survey : cluster.surveys) survey.set_own_losses(many);
  cluster.run(4);
  CHECK(cluster.surveys[0].note().size() > 3700);
  CHECK(cluster.surveys[0].note().size() <= 4096);
}

TEST_CASE("adding nodes one by one gives the same sweep as setting them all") {
  ProbingCluster cluster(50);
  Survey grown;
  grown.set_nodes(node_at(0), {});
  for (size_t at = 1; at < 50; ++at) grown.add_node(node_at(at));
  grown.add_node(node_at(1));  // a repeat changes nothing
  for (int round = 0; round < 50; ++round)
    CHECK((grown.begin_round() == cluster.surveys[0].begin_round()));
}

}  // namespace
}  // namespace skep::probes
