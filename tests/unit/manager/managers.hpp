// Several managers in one process, each with a queue, an in-memory log and the Members reconciler.
// Messages are posted between them. Time is real, and every wait has a deadline.
//
// Manager 1 founds the group. The others start as joiners with an empty log, like a node that was
// just given a raft id. Tests control separately whether a manager "answers" a dial and whether its
// raft messages get through.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <catch2/catch.hpp>
#include <map>
#include <set>
#include <source_location>

#include "core/requests/requests.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/manager/consensus/members.hpp"
#include "tests/unit/manager/memory_log.hpp"
#include "tests/unit/until.hpp"

namespace skep::manager {

class Managers {
 public:
  explicit Managers(uint64_t count, uint64_t snapshot_interval = 10'000,
                    std::chrono::milliseconds joiner_wait = kJoinerWait)
      : joiner_wait_(joiner_wait) {
    for (uint64_t number = 1; number <= count; ++number) {
      Disk& disk = managers_[number].disk;
      disk.content.identity = {model::ClusterId{{1, 1}}, node_id(number), raft::RaftId{number},
                               raft::Incarnation{100 + number}};
      answering.insert(number);
      if (number == 1) disk.content.snapshot.at.configuration = {{{1}}, {}, {}, {{{1}, {101}}}};
      start(number);
    }
    run_until([&] { return queue(1).leading(); });
    const Status founded = submit(1, [&](store::Draft& draft) {
      model::Cluster cluster;
      cluster.id = model::ClusterId{{1, 1}};
      cluster.last_raft_id = 1;
      cluster.spec.snapshot_interval = snapshot_interval;
      cluster.spec.log_entries_for_slow_followers = 0;
      model::Node first;
      first.id = node_id(1);
      first.role = first.spec.role = model::NodeRole::manager;
      first.manager = model::ManagerStatus{1, "first", model::Reachability::reachable};
      requests::bootstrap_cluster(draft, cluster, first, model::NetworkId{ids.next()});
      return Status{};
    });
    REQUIRE(founded);
  }
  ~Managers() {
    for (auto& [number, manager] : managers_) stop(manager);
    loop.restart();
    loop.poll();
  }

  static model::NodeId node_id(uint64_t number) { return model::NodeId{{0, number}}; }
  Queue& queue(uint64_t number) { return *managers_.at(number).queue; }
  Disk& disk(uint64_t number) { return managers_.at(number).disk; }
  const raft::Configuration& configuration(uint64_t number) {
    return queue(number).member().raft().configuration();
  }
  store::Row<model::Node> node(uint64_t number) { return queue(1).store().node(node_id(number)); }

  // Checks `holds` after each event of the loop.
  template <class Condition>
  bool reaches(Condition holds, std::chrono::milliseconds within = std::chrono::seconds(20)) {
    const auto reached = [&] { return static_cast<bool>(holds()); };
    return skep::testing::until(loop, reached, within);
  }
  template <class Condition>
  void run_until(Condition holds, std::source_location at = std::source_location::current()) {
    INFO("waiting at " << at.file_name() << ":" << at.line());
    REQUIRE(reaches(holds));
  }

  std::shared_ptr<std::optional<Status>> begin(uint64_t number, Queue::Request request) {
    auto answer = std::make_shared<std::optional<Status>>();
    asio::co_spawn(
        loop,
        [this, number, answer, request = std::move(request)]() -> asio::awaitable<void> {
          *answer = co_await queue(number).submit(request);
        },
        asio::detached);
    return answer;
  }
  Status submit(uint64_t number, Queue::Request request) {
    const auto answer = begin(number, std::move(request));
    run_until([&] { return answer->has_value(); });
    return **answer;
  }
  // Adds the row of a future manager that has been given its raft id.
  void put_manager(uint64_t number, model::NodeRole wanted = model::NodeRole::manager) {
    REQUIRE(submit(1, [number, wanted](store::Draft& draft) {
      model::Node node;
      node.id = node_id(number);
      node.role = model::NodeRole::manager;
      node.spec.role = wanted;
      node.manager = model::ManagerStatus{number, "somewhere", model::Reachability::unknown};
      model::Cluster cluster = *draft.cluster();
      cluster.last_raft_id = std::max(cluster.last_raft_id, number);
      draft.put(std::move(cluster));
      draft.put(std::move(node));
      return Status{};
    }));
  }

  // Adds a manager's row, and waits until the leader has made it a voter.
  void add_voter(uint64_t number) {
    put_manager(number);
    run_until([&] { return configuration(1).is_voter({number}) && !configuration(1).is_joint(); });
  }

  Status edit_cluster(const std::function<void(model::Cluster&)>& edit) {
    return submit(1, [edit](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      edit(cluster);
      draft.put(std::move(cluster));
      return Status{};
    });
  }
  Status put_service(uint64_t number, std::string name) {
    return submit(number, service(std::move(name)));
  }
  // Returns the index of the leader's first snapshot. Requires: a short interval. Nothing is
  // written while another thread saves it, so the next snapshot is a whole interval away.
  raft::Index write_until_snapshot() {
    const RaftMember& leader = queue(1).member();
    while (!leader.saving_snapshot() && !leader.raft().snapshot_index()) {
      REQUIRE(put_service(1, "s" + std::to_string(queue(1).store().applied_index())));
    }
    run_until([&] { return !leader.saving_snapshot(); });
    return leader.raft().snapshot_index();
  }
  Queue::Request service(std::string name) {
    return [this, name = std::move(name)](store::Draft& draft) -> Status {
      model::ServiceSpec spec;
      spec.name = name;
      spec.task.container.image = "httpd:2.4.34";
      SKEP_TRY(requests::create_service(draft, spec, ids));
      return {};
    };
  }

  asio::io_context loop;
  base::RandomIds ids;
  std::set<uint64_t> answering;  // when dialled
  std::set<uint64_t> probed;
  std::set<uint64_t> silent;                       // all their messages, in and out, are dropped
  std::function<bool(const raft::Message&)> lost;  // null: no loss

 private:
  struct One {
    Disk disk;
    std::unique_ptr<Queue> queue;
    std::unique_ptr<Members> members;
  };

  void start(uint64_t number) {
    One& one = managers_.at(number);
    Queue::Events events;
    events.applied = [&one](const store::Applied&) {
      if (one.members) one.members->recheck();
    };
    events.leading = [&one] {
      if (one.members) one.members->recheck();
    };
    events.broken = [](const Error&) {};
    events.send = [this](const raft::Message& message) { deliver(message); };
    auto opened = Queue::open(loop, std::make_unique<MemoryLog>(one.disk), one.disk.content, ids,
                              planner::Planner(ids), std::move(events));
    REQUIRE(opened);
    one.queue = std::move(*opened);
    one.queue->start();
    Reach reach{[this](raft::RaftId member) { return answering.contains(member.value); },
                [this](raft::RaftId member) { probed.insert(member.value); }};
    one.members = std::make_unique<Members>(loop, *one.queue, std::move(reach), joiner_wait_);
  }
  static void stop(One& one) {
    if (one.members) one.members->stop();
    if (one.queue) one.queue->stop();
  }
  void deliver(const raft::Message& message) {
    if (lost && lost(message)) return;
    const uint64_t to = message.to.value;
    if (silent.contains(message.from.value) || silent.contains(to)) return;
    asio::post(loop, [this, to, message] {
      const auto found = managers_.find(to);
      if (found != managers_.end() && found->second.queue) {
        found->second.queue->member().receive(message);
      }
    });
  }

  std::chrono::milliseconds joiner_wait_;
  std::map<uint64_t, One> managers_;
};

}  // namespace skep::manager
