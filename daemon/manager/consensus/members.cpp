// The leader's loop that adds and removes members of the raft group. Each iteration compares raft's
// configuration with the node rows, and makes at most one change.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/members.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::manager {
namespace {

using model::NodeRole;
using model::Reachability;
using raft::RaftId;

constexpr std::chrono::milliseconds kPollPeriod{500};
constexpr std::chrono::milliseconds kJoinPollMin{2};
// Time allowed for a node to become a voter, from when a leader first sees that it should join.
constexpr std::chrono::seconds kJoinLimit{120};
// A joining manager must download the cluster's state, so kJoinLimit grows by this much for each
// stored task. The value assumes a download speed of 1 MB/s.
constexpr std::chrono::microseconds kJoinLimitPerTask{500};
constexpr std::chrono::milliseconds kAfterFailure{200};
// A leader whose disk is full transfers its leadership, but at most once in this time. Otherwise
// the leadership would circle without pause if all managers' disks are full.
constexpr std::chrono::seconds kHandOverPause{60};

void drop(std::vector<RaftId>& from, RaftId id) {
  from.erase(std::remove(from.begin(), from.end(), id), from.end());
}

void insert(std::vector<RaftId>& to, RaftId id) {
  to.insert(std::lower_bound(to.begin(), to.end(), id), id);
}

// A request that clears the node's raft membership, and makes it a worker if it was demoted.
Queue::Request forget_member(model::NodeId id, RaftId member) {
  return [id, member](store::Draft& draft) -> Status {
    const store::Row<model::Node> row = draft.node(id);
    if (!row || !row->manager || row->manager->raft_id != member.value) return {};
    model::Node updated = *row;
    updated.manager.reset();
    if (updated.spec.role == NodeRole::worker) updated.role = NodeRole::worker;
    draft.put(std::move(updated));
    return {};
  };
}

}  // namespace

class Members::Loop : public std::enable_shared_from_this<Loop> {
 public:
  Loop(asio::io_context& loop, Queue& queue, Reach reach, std::chrono::milliseconds joiner_wait)
      : loop_(loop),
        queue_(queue),
        reach_(std::move(reach)),
        joiner_wait_(joiner_wait),
        wake_(loop.get_executor()) {}

  void start() { async::spawn(loop_.get_executor(), run(), shared_from_this()); }
  void recheck() { wake_.notify(); }
  void stop() {
    stopped_ = true;
    wake_.notify();
  }

 private:
  asio::awaitable<void> run();
  std::chrono::nanoseconds poll_period() const;
  asio::awaitable<bool> step();
  asio::awaitable<bool> take_out(const model::Node& node, RaftId member);
  asio::awaitable<bool> take_in(const model::Node& node, RaftId member);
  asio::awaitable<bool> promote_learners();
  bool ready_to_vote(RaftId member) const;
  asio::awaitable<bool> change(raft::Configuration wanted, std::string what);
  asio::awaitable<bool> submit(Queue::Request request, std::string what);
  asio::awaitable<bool> note_reachability();
  bool answers(RaftId member) const {
    return member == queue_.member().raft().self() || reach_.answers(member);
  }

  asio::io_context& loop_;
  Queue& queue_;  // valid until stop()
  Reach reach_;   // valid until stop()
  std::chrono::milliseconds joiner_wait_;
  std::optional<std::chrono::nanoseconds> ready_since_;  // since when learners wait for others
  async::Signal wake_;
  std::map<RaftId, std::chrono::nanoseconds> since_;  // members that are joining
  std::chrono::nanoseconds handed_over_{};            // when low disk space last caused a handover
  bool stopped_ = false;
};

asio::awaitable<void> Members::Loop::run() {
  while (!stopped_) {
    if (!queue_.leading()) {
      since_.clear();
      ready_since_.reset();
      co_await wake_.changed_within(std::chrono::hours(1));
      continue;
    }
    const bool did_something = co_await step();
    if (did_something || stopped_) continue;
    co_await wake_.changed_within(poll_period());
  }
}

// No event reports that a joining member has begun to listen, or has caught up. So poll quickly at
// first, and more slowly the longer it takes.
std::chrono::nanoseconds Members::Loop::poll_period() const {
  std::chrono::nanoseconds period = base::until_next(kPollPeriod);
  for (const auto& [member, began] : since_)
    period = std::min(period, kJoinPollMin + (base::mono_now() - began) / 20);
  return period;
}

// Makes at most one membership change. Returns true if it should run again immediately.
asio::awaitable<bool> Members::Loop::step() {
  const raft::Configuration configuration = queue_.member().raft().configuration();
  std::set<RaftId> known;
  std::vector<store::Row<model::Node>> managers;
  queue_.store().each_manager([&](const store::Row<model::Node>& node) {
    known.insert(RaftId{node->manager->raft_id});
    managers.push_back(node);
  });
  if (!queue_.store().cluster()) co_return false;
  if (queue_.member().read_only() && configuration.voters.size() > 1 &&
      base::mono_now() - handed_over_ > kHandOverPause) {
    // This leader's disk is full, so transfer leadership: another manager may have more space.
    handed_over_ = base::mono_now();
    queue_.member().transfer(RaftId{});
    co_return false;
  }
  for (const RaftId member : configuration.members()) {
    if (known.contains(member) || configuration.is_joint()) continue;
    raft::Configuration wanted = configuration;
    drop(wanted.voters, member);
    drop(wanted.learners, member);
    if (wanted.voters.empty()) continue;
    co_return co_await change(std::move(wanted), "a member whose node is gone");
  }
  for (const store::Row<model::Node>& node : managers) {
    const RaftId member{node->manager->raft_id};
    const bool acted = node->spec.role == NodeRole::manager ? co_await take_in(*node, member)
                                                            : co_await take_out(*node, member);
    if (acted || stopped_ || !queue_.leading()) co_return acted;
  }
  const bool promoted = co_await promote_learners();
  if (promoted || stopped_ || !queue_.leading()) co_return promoted;
  co_return co_await note_reachability();
}

asio::awaitable<bool> Members::Loop::take_out(const model::Node& node, RaftId member) {
  since_.erase(member);
  raft::Configuration wanted = queue_.member().raft().configuration();
  const model::NodeId id = node.id;
  if (!wanted.contains(member)) {
    co_return co_await submit(forget_member(id, member),
                              "recording that node " + id.str() + " left");
  }
  if (wanted.is_joint()) co_return false;
  if (member == queue_.member().raft().self()) {
    if (wanted.voters.size() < 2) co_return false;  // no other voter could take over
    base::log_info("manager", "handing over: this node is being demoted to worker");
    queue_.member().transfer(RaftId{});
    co_await wake_.changed_within(kPollPeriod);
    co_return true;
  }
  drop(wanted.voters, member);
  drop(wanted.learners, member);
  co_return co_await change(std::move(wanted), "node " + id.str() + " is being demoted to worker");
}

asio::awaitable<bool> Members::Loop::take_in(const model::Node& node, RaftId member) {
  raft::Configuration wanted = queue_.member().raft().configuration();
  if (wanted.is_joint()) co_return false;
  if (wanted.is_voter(member)) {
    since_.erase(member);
    co_return false;
  }
  if (ready_to_vote(member)) co_return false;
  const std::string name = "node " + node.id.str();
  const auto [began, first] = since_.emplace(member, base::mono_now());
  const auto tasks = static_cast<int64_t>(queue_.store().task_count());
  if (base::mono_now() - began->second > kJoinLimit + tasks * kJoinLimitPerTask) {
    since_.erase(began);
    base::log_warning("manager", name + " did not finish joining the managers in time");
    if (wanted.is_learner(member)) {
      drop(wanted.learners, member);
      if (!co_await change(std::move(wanted), name + " took too long")) co_return false;
    }
    co_return co_await submit(forget_member(node.id, member), name + " took too long");
  }
  if (!reach_.answers(member)) {
    reach_.probe(member);
    co_return false;
  }
  if (wanted.is_learner(member)) co_return false;
  insert(wanted.learners, member);
  co_return co_await change(std::move(wanted), name + " is added as a learner");
}

bool Members::Loop::ready_to_vote(RaftId member) const {
  const raft::Raft& raft = queue_.member().raft();
  if (!raft.configuration().is_learner(member) || !answers(member)) return false;
  return std::ranges::any_of(queue_.member().progress(), [&](const raft::MemberProgress& one) {
    return one.id == member && one.active && one.match && queue_.member().caught_up(one);
  });
}

asio::awaitable<bool> Members::Loop::promote_learners() {
  raft::Configuration wanted = queue_.member().raft().configuration();
  // This function runs often while a learner (a non-voting raft member) catches up. To keep
  // it cheap, skip the scan of all nodes below until some learner is ready to vote.
  const auto is_ready = [this](RaftId learner) { return ready_to_vote(learner); };
  if (std::ranges::none_of(wanted.learners, is_ready) || wanted.is_joint()) {
    ready_since_.reset();
    co_return false;
  }
  std::string names;
  bool others_joining = false;
  queue_.store().each_node([&](const store::Row<model::Node>& node) {
    // A node that was just promoted has no raft id yet.
    const RaftId member{node->manager ? node->manager->raft_id : 0};
    if (node->spec.role != NodeRole::manager || wanted.is_voter(member)) return;
    if (ready_to_vote(member)) {
      drop(wanted.learners, member);
      insert(wanted.voters, member);
      names += (names.empty() ? "node " : ", node ") + node->id.str();
    } else if (node->status.state != model::NodeState::down) {
      others_joining = true;
    }
  });
  if (names.empty()) {
    ready_since_.reset();
    co_return false;
  }
  if (!ready_since_) ready_since_ = base::mono_now();
  const bool even = wanted.voters.size() % 2 == 0;
  if (even && others_joining && base::mono_now() - *ready_since_ < joiner_wait_) co_return false;
  const bool changed = co_await change(std::move(wanted), names + " caught up and can vote");
  if (changed) ready_since_.reset();
  co_return changed;
}

asio::awaitable<bool> Members::Loop::change(raft::Configuration wanted, std::string what) {
  const std::shared_ptr<Loop> self = shared_from_this();
  const Status changed = co_await queue_.member().change(std::move(wanted));
  if (stopped_) co_return false;
  if (changed) {
    base::log_info("manager", "the group has changed: " + what);
    co_return true;
  }
  base::log_info("manager", what + ": not yet: " + changed.error().message);
  co_await wake_.changed_within(kAfterFailure);
  co_return false;
}

asio::awaitable<bool> Members::Loop::submit(Queue::Request request, std::string what) {
  const std::shared_ptr<Loop> self = shared_from_this();
  const Status done = co_await queue_.submit(std::move(request));
  if (!done && !stopped_) base::log_info("manager", what + ": " + done.error().message);
  co_return done.has_value();
}

// Records in each manager's Node object whether the leader can reach it. A raft learner (a manager
// that can't vote yet) is always recorded as unreachable, because users count the reachable
// managers to see how many may fail.
asio::awaitable<bool> Members::Loop::note_reachability() {
  const raft::Configuration group = queue_.member().raft().configuration();
  std::map<model::NodeId, Reachability> changes;
  queue_.store().each_manager([&](const store::Row<model::Node>& node) {
    const RaftId member{node->manager->raft_id};
    const bool counts = group.is_voter(member) && answers(member);
    const Reachability seen = counts ? Reachability::reachable : Reachability::unreachable;
    if (node->manager->reachability != seen) changes[node->id] = seen;
  });
  if (changes.empty()) co_return false;
  Queue::Request note = [changes](store::Draft& draft) -> Status {
    for (const auto& [id, seen] : changes) {
      const store::Row<model::Node> row = draft.node(id);
      if (!row || !row->manager) continue;
      model::Node updated = *row;
      updated.manager->reachability = seen;
      draft.put(std::move(updated));
    }
    return {};
  };
  co_return co_await submit(std::move(note), "recording which managers are reachable");
}

Members::Members(asio::io_context& loop, Queue& queue, Reach reach,
                 std::chrono::milliseconds joiner_wait)
    : loop_(std::make_shared<Loop>(loop, queue, std::move(reach), joiner_wait)) {
  loop_->start();
}

Members::~Members() {
  stop();
}

void Members::recheck() {
  loop_->recheck();
}

void Members::stop() {
  loop_->stop();
}

}  // namespace skep::manager
