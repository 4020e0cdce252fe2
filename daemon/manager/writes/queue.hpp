// The single queue that orders all writes to the cluster state.
//
// A request is a function that modifies a Draft. Requests accumulate while a transaction is being
// persisted. Once it is applied, they all run on one new Draft, the planner adds their
// consequences, and the combined change is proposed. Batches thus grow with load. A caller gets its
// response when its change and the planner's first batch of changes are durable. A large decision
// goes on in further batches, and other requests are served in each of them.
//
// A RaftMember provides consensus. The queue proposes entries, and applies committed ones on both
// leader and followers. A follower rejects every request; the caller must send writes to the
// leader.
//
// A request may carry a client-chosen id. Its outcome is then committed with its changes, and every
// manager remembers it for a while (core/store/state.hpp). A retry gets the same response and has
// no effect, so it is safe to retry after "outcome unknown". Rejected requests aren't remembered,
// since they changed nothing.
//
// Only one transaction is in flight at a time, so a Draft is always based on the committed state.
// With one voter and group commit, stacking drafts would gain nothing
// (docs/internals/consensus.md#writes). If a proposal's outcome can't be known, all waiting callers
// are notified immediately and the planner restarts from the committed state.
//
// Runs on the daemon's loop. Callers may keep the store's rows; the store itself lives as long as
// the queue.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/base/ids.hpp"
#include "core/planner/planner.hpp"
#include "core/store/split.hpp"
#include "core/store/store.hpp"
#include "daemon/base/durations.hpp"
#include "daemon/manager/consensus/raft_member.hpp"

namespace skep::manager {

namespace asio = boost::asio;

// The most requests that may wait in the queue. More are rejected, as commits must be stuck then.
inline constexpr size_t kWaitingMax = 50'000;
// The most changes to stored objects that each source of requests (Queue::Lane) may add to one
// transaction. The count is weighted: changing a typical task counts as 1, and changing another
// kind of object counts for more.
inline constexpr size_t kLaneWeightMax = 1000;

class Queue {
 public:
  // A function that validates one change and makes it in the Draft, the uncommitted transaction. If
  // it returns an error, it must leave the Draft unchanged. If the transaction is discarded, the
  // function may be called again with a new Draft.
  using Request = std::function<Status(store::Draft&)>;

  // Requests are queued in separate lanes by their source, and keep their order within a lane. A
  // full lane doesn't hold up the others, so a client doesn't wait behind a million task reports.
  enum class Lane : uint8_t { clients, nodes, reports };

  struct Events {
    // Called after each entry is applied, before its callers get their responses.
    std::function<void(const store::Applied&)> applied;
    // Called when this manager has become the leader and its state is up to date.
    std::function<void()> leading;
    // Called when this manager loses the leadership or learns of a new leader.
    std::function<void()> following;
    // A snapshot from the leader replaced the store, so state derived from rows may be stale.
    std::function<void()> reloaded;
    // Called to send a raft message to another manager.
    std::function<void(const raft::Message&)> send;
    // Reports that the disk has failed or, if the error is `unimplemented`, that only a newer skep
    // can read an entry of the raft log. No write is acknowledged until the log is reloaded. Called
    // once, in a separate iteration of the event loop.
    std::function<void(const Error&)> broken;
  };

  // Creates the queue from `loaded`, the stored contents of `log`. No events fire before start().
  // `ids` is used only during this call. Errors: those of Raft::start, or an unreadable snapshot.
  static Result<std::unique_ptr<Queue>> open(asio::io_context& loop,
                                             std::unique_ptr<storage::LogStore> log,
                                             const storage::Loaded& loaded, model::IdSource& ids,
                                             planner::Planner planner, Events events);
  // Applies the entries of the stored raft log. Call once. The callbacks in Events run for those
  // entries before this returns, so first store any pointer to this queue that the callbacks use.
  void start();
  ~Queue();
  Queue(const Queue&) = delete;
  Queue& operator=(const Queue&) = delete;

  // Resolves when the request is committed, or with the request's own error. unknown_outcome: it
  // may or may not have been committed. unavailable: there is no leader. If the request reads many
  // rows, pass their count as `reads`, so that they count towards the batch's size limit.
  asio::awaitable<Status> submit(Request request, Lane lane = Lane::nodes, size_t reads = 0);
  // Like submit(), but runs the request at most once for `id`, which must not be empty. Returns its
  // result, at most store::kAnswerBytesMax bytes. A retry of a completed request gets the recorded
  // result, even on a follower. A retry of a request in progress waits for the original.
  using Asked = std::function<Result<std::string>(store::Draft&)>;
  asio::awaitable<Result<std::string>> submit_once(model::RequestId id, Asked request);
  // Like submit(), but reports no result, and is exempt from the queue limit. For callers that post
  // the request again anyway until it has taken effect.
  void post(Request request);

  // The cluster's time: a clock that all managers share, used for stored timestamps and deadlines.
  // When the leader's system clock jumps, the leader commits a raft entry that shifts this clock
  // and the stored timestamps to match (core/store/clock_step.hpp). To store the time, call now()
  // inside the Request function itself: a value read earlier could miss such a shift.
  model::WallTime now();
  // The machine's wall clock. If its date is so early that the clock can't have been set, returns
  // the cluster's time instead.
  model::WallTime date() const;
  // Returns now() and a raft index, for sending to other managers. Clock corrections are entries in
  // the raft log, and the returned time includes all corrections up to that index. Both values are
  // zero until this manager has been the leader or has learnt the time from another manager.
  std::pair<model::WallTime, raft::Index> known_time();
  // Adopts the cluster time (known_time()) that came with `message`. If this manager later becomes
  // the leader, it then has the right time even if its own clock is wrong.
  void learn_time(const raft::Message& message, model::WallTime time, raft::Index index);
  // Runs the planner if the system clock has jumped while it waits for a deadline. The deadline's
  // timer is monotonic, so a scheduled job would otherwise start late by the size of the jump.
  // Cheap; call it when the loop is awake anyway.
  void check_clock();
  bool leading() const { return leading_; }
  const store::Store& store() const { return store_; }
  // The state just before the cluster's feature level rose, which may migrate rows.
  struct BeforeUpgrade {
    raft::Index index;
    std::shared_ptr<const store::State> state;  // null: it hasn't risen since the last call
  };
  BeforeUpgrade take_before_upgrade() { return std::exchange(before_upgrade_, {}); }
  // Snapshots and compacts the current log as soon as possible.
  void snapshot_soon();
  RaftMember& member() { return *member_; }
  const RaftMember& member() const { return *member_; }
  // The queue's metrics, for ManagerMetrics.
  size_t writes_waiting() const { return waiting_.size(); }
  const base::Durations& planning_times() const { return planning_times_; }
  const base::Durations& commit_times() const { return commit_times_; }
  // Fails all waiters with `cancelled` and stops proposing.
  void stop();

 private:
  store::Applied apply_to_store(raft::Index index, const store::Transaction& transaction);
  using Answer = std::function<void(const Result<std::string>&)>;
  struct Waiting {
    Asked request;
    Answer answer;        // null: no waiter
    model::RequestId id;  // or none
    Lane lane = Lane::nodes;
    size_t reads = 0;
    Result<std::string> verdict{};  // the request's result, once it has run
  };
  // A request that has run, but whose changes aren't committed yet. Once they are, `answer` is
  // called with `result`.
  struct Settled {
    Answer answer;
    std::string result;
  };
  struct InFlight {
    std::map<raft::ProposalId, store::Transaction> proposals;
    std::vector<Settled> settled;
    std::chrono::nanoseconds proposed_at;
  };

  Queue(asio::io_context& loop, planner::Planner planner, Events events);

  const raft::Raft& raft() const { return member_->raft(); }
  RaftMember::Events member_events();
  asio::awaitable<Result<std::string>> wait_for(Asked request, model::RequestId id, Lane lane,
                                                size_t reads = 0);
  void enqueue_once(Waiting waiting);
  void enqueue(Waiting waiting);
  void schedule_pump();
  void pump();
  bool propose_clock_step();
  void continue_from_store(std::chrono::nanoseconds mono);
  std::vector<Waiting> run_batch(store::Draft& draft);
  void drop(std::vector<Waiting> batch, const Error& why);
  void propose(std::vector<store::Part> parts, std::vector<Settled> settled);
  Status apply(const raft::Committed& committed);
  Result<std::function<void()>> load(raft::Index at, const std::string& state);
  void note_role(const raft::RoleChange& change);
  void note_broken();
  void maybe_lead();
  void maybe_snapshot();
  void abandon_in_flight(const Error& why);
  void refuse_waiting(const Error& why);
  void invalidate_planner();
  void arm_deadline();

  asio::io_context& loop_;
  Events events_;
  std::unique_ptr<RaftMember> member_;
  store::Store store_;
  BeforeUpgrade before_upgrade_;
  planner::Planner planner_;
  std::list<Waiting> waiting_;
  size_t alone_ = 0;  // requests left to plan one by one
  std::optional<InFlight> in_flight_;
  // For each waiting or in-flight request that has an id: the callbacks of any retries with that
  // id. A retry doesn't run again, but gets the original request's outcome.
  std::map<model::RequestId, std::vector<Answer>> once_;
  asio::steady_timer deadline_timer_;
  base::Durations planning_times_;
  base::Durations commit_times_;
  model::WallTime last_time_;             // latest from now() or from an entry
  std::chrono::nanoseconds last_mono_{};  // the monotonic time of last_time_
  std::optional<uint64_t> time_index_;    // the entry at which the time was last learnt
  async::CoroutineGroup background_{loop_.get_executor()};  // guards the callbacks until stop()
  // Set while a snapshot_soon() is pending: the log index that the snapshot must reach. Unlike
  // after a routine snapshot, all log entries that it covers are then discarded.
  std::optional<raft::Index> snapshot_due_;
  uint64_t bytes_since_snapshot_ = 0;  // of applied entries
  bool pump_scheduled_ = false;
  bool planner_due_ = false;
  bool held_back_ = false;  // requests wait for a leadership transfer
  bool leading_ = false;
  bool stopped_ = false;
  bool broken_told_ = false;
  std::optional<Error> unreadable_;  // why the log can't be applied any further
};

}  // namespace skep::manager
