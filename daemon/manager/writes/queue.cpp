// Batches requests, plans and proposes a draft, and applies committed entries to the store.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/queue.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <boost/asio/async_result.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>

#include "core/base/time_text.hpp"
#include "core/store/split.hpp"
#include "core/store/state_codec.hpp"
#include "core/store/transaction_codec.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/manager/consensus/raft_senders.hpp"
#include "daemon/manager/consensus/snapshot_need.hpp"

namespace skep::manager {
namespace {

// A large transaction is split into `parts`, one per raft entry. Checks that they all fit raft's
// size limits, before any of them is proposed. Otherwise only some parts might be committed, such
// as tasks without their spec, which would be unrecoverable.
Status acceptable(const std::vector<store::Part>& parts) {
  size_t total = 0;
  for (const auto& [transaction, bytes] : parts) {
    total += bytes.size();
    if (bytes.size() > raft::kEntryBytesMax) {
      return fail(ErrorKind::exhausted,
                  fmt::format("a change of {} bytes can't be stored: the limit is {}", bytes.size(),
                              raft::kEntryBytesMax));
    }
  }
  if (total <= raft::kUncommittedBytesMax) return {};
  return fail(ErrorKind::exhausted,
              fmt::format("the resulting changes take {} bytes: the limit of one change is {}",
                          total, raft::kUncommittedBytesMax));
}

// The managers share a clock for stored timestamps, the cluster's time. If the leader's system
// clock differs from it by more than this, the cluster's time is set to the system clock, and the
// stored timestamps are shifted to match.
constexpr model::Nanoseconds kClockTolerance = std::chrono::seconds(5);
// 2026-01-01. An earlier clock counts as never set, as on a board that boots without a battery.
constexpr model::WallTime kEarliestSetClock{1'767'225'600'000'000'000};

// Requests are committed in batches, which are limited by their estimated work, or weight. Changing
// one task weighs 1. These constants add a request's other costs: sending its answer, and reading
// stored objects. A request may read many objects even if it changes nothing.
constexpr size_t kAnswerWeight = 1;
constexpr size_t kUnchangedWeight = 8;
constexpr size_t kReadsPerWeight = 2;

// Estimates the cost of a change and its consequences, as a number of changed tasks.
size_t weight_of(const store::RowChange& change, const store::View& store) {
  constexpr size_t kOtherRow = 4;
  if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change))
    return store.weight_of(task->row());
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change))
    return kOtherRow * store.weight_of(service->row());
  const auto* node = std::get_if<store::Replaced<model::Node>>(&change);
  if (node == nullptr) return kOtherRow;
  // Estimate the work that a node's change can cause: one new task per global service, and for each
  // of the node's live tasks, a stop and a replacement.
  size_t weight = kOtherRow + store.totals().global_services;
  if (!node->before) return weight;
  store.each_task_of_node(node->before->id, [&](const auto& task) {
    weight += task->ended() ? 0 : 2 * store.weight_of(*task);
  });
  return weight;
}

Queue::Asked with_empty_result(Queue::Request request) {
  return [request = std::move(request)](store::Draft& draft) -> Result<std::string> {
    SKEP_TRY(request(draft));
    return std::string();
  };
}

}  // namespace

Result<std::unique_ptr<Queue>> Queue::open(asio::io_context& loop,
                                           std::unique_ptr<storage::LogStore> log,
                                           const storage::Loaded& loaded, model::IdSource& ids,
                                           planner::Planner planner, Events events) {
  std::unique_ptr<Queue> queue(new Queue(loop, std::move(planner), std::move(events)));
  SKEP_TRY_ASSIGN(queue->member_, RaftMember::open(loop, std::move(log), loaded, ids.next().low,
                                                   queue->member_events()));
  if (!loaded.snapshot.state.empty()) {
    auto state = store::decode_state(loaded.snapshot.state);
    if (!state) return fail(state.error().within("the snapshot can't be read"));
    queue->store_.load(loaded.snapshot.at.index.value, std::move(*state));
    queue->continue_from_store(base::mono_now());
  }
  return queue;
}

void Queue::start() {
  member_->start();
}

Queue::Queue(asio::io_context& loop, planner::Planner planner, Events events)
    : loop_(loop),
      events_(std::move(events)),
      planner_(std::move(planner)),
      deadline_timer_(loop),
      last_mono_(base::mono_now()) {}

RaftMember::Events Queue::member_events() {
  RaftMember::Events events;
  events.committed = [this](const raft::Committed& committed) { return apply(committed); };
  events.load = [this](raft::Index at, const std::string& state) { return load(at, state); };
  events.dropped = [this](const raft::Dropped& dropped) {
    if (in_flight_ && in_flight_->proposals.count(dropped.proposal) != 0) {
      abandon_in_flight(dropped.why);
    }
  };
  events.role = [this](const raft::RoleChange& change) { note_role(change); };
  events.send = [this](const raft::Message& message) {
    if (events_.send) events_.send(message);
  };
  events.check_sender = [this](raft::RaftId id) { return check_raft_sender(id, raft(), store_); };
  events.settled = [this] {
    note_broken();
    maybe_lead();
    maybe_snapshot();
    if (held_back_ && !raft().transferring()) schedule_pump();
  };
  return events;
}

Queue::~Queue() {
  stop();
}

void Queue::stop() {
  if (std::exchange(stopped_, true)) return;
  leading_ = false;
  background_.cancel();
  if (member_) member_->stop();
  deadline_timer_.cancel();
  abandon_in_flight({ErrorKind::unknown_outcome, "the daemon is stopping"});
  refuse_waiting({ErrorKind::cancelled, "the daemon is stopping"});
}

void Queue::refuse_waiting(const Error& why) {
  for (Waiting& waiting : std::exchange(waiting_, {})) {
    if (waiting.answer) waiting.answer(fail(why));
  }
}

model::WallTime Queue::now() {
  const std::chrono::nanoseconds mono = base::mono_now();
  last_time_ = last_time_ + (mono - std::exchange(last_mono_, mono));
  const model::WallTime wall = base::wall_now();
  if (wall - last_time_ <= kClockTolerance) last_time_ = std::max(last_time_, wall);
  return last_time_;
}

model::WallTime Queue::date() const {
  const model::WallTime wall = base::wall_now();
  return wall >= kEarliestSetClock ? wall : last_time_ + (base::mono_now() - last_mono_);
}

std::pair<model::WallTime, raft::Index> Queue::known_time() {
  if (!time_index_) return {};
  return {now(), {std::max(*time_index_, store_.applied_index())}};
}

void Queue::learn_time(const raft::Message& message, model::WallTime time, raft::Index index) {
  if (!time || message.generation != member_->identity().generation) return;
  if (time_index_ && message.from != raft().leader()) return;
  if (index.value < store_.applied_index()) return;  // the sender may have missed a clock step
  last_time_ = time;
  last_mono_ = base::mono_now();
  time_index_ = index.value;
}

// Sets this manager's copy of the cluster-wide clock, now(), from the last applied raft entry: that
// entry's timestamp is taken as the time at the monotonic instant `mono`. Does nothing if
// learn_time() has already got a time from another manager that is at least as recent as that
// entry.
void Queue::continue_from_store(std::chrono::nanoseconds mono) {
  if (time_index_ >= store_.applied_index()) return;
  last_time_ = store_.last_time();
  last_mono_ = mono;
}

// Proposes a raft entry that sets the clock that all managers share, now(), to this machine's
// system clock. Returns false if the two already agree within kClockTolerance.
bool Queue::propose_clock_step() {
  const store::Transaction step{.time = date(), .stepped_from = now()};
  if (std::chrono::abs(step.time - step.stepped_from) <= kClockTolerance) return false;
  base::log_warning("manager", "the cluster's time follows this machine's clock from " +
                                   model::time_text(step.stepped_from) + " to " +
                                   model::time_text(step.time));
  invalidate_planner();
  planner_due_ = true;
  propose({{step, store::encode(step)}}, {});
  return true;
}

void Queue::check_clock() {
  if (std::chrono::abs(date() - now()) <= kClockTolerance || !planner_.next_deadline()) return;
  planner_due_ = true;
  schedule_pump();
}

asio::awaitable<Status> Queue::submit(Request request, Lane lane, size_t reads) {
  Asked asked = with_empty_result(std::move(request));
  SKEP_CO_TRY(co_await wait_for(std::move(asked), model::RequestId(), lane, reads));
  co_return Status{};
}

asio::awaitable<Result<std::string>> Queue::submit_once(model::RequestId id, Asked request) {
  SKEP_ASSERT(!id.none(), "a request that is done once has an id");
  co_return co_await wait_for(std::move(request), id, Lane::clients);
}

asio::awaitable<Result<std::string>> Queue::wait_for(Asked request, model::RequestId id, Lane lane,
                                                     size_t reads) {
  const auto start = [this, lane, reads](auto handler, Asked asked, model::RequestId request_id) {
    // The callback type `Answer` must be copyable, but a coroutine's completion handler is
    // move-only, so hold the handler in a shared_ptr.
    auto shared = std::make_shared<decltype(handler)>(std::move(handler));
    Answer answer = [this, shared](Result<std::string> result) {
      asio::post(loop_, [shared, result = std::move(result)]() mutable {
        std::move (*shared)(std::move(result));
      });
    };
    Waiting waiting{std::move(asked), std::move(answer), request_id, lane, reads};
    if (request_id) {
      enqueue_once(std::move(waiting));
    } else {
      enqueue(std::move(waiting));
    }
  };
  co_return co_await asio::async_initiate<const asio::use_awaitable_t<>, void(Result<std::string>)>(
      start, asio::use_awaitable, std::move(request), id);
}

void Queue::post(Request request) {
  enqueue({with_empty_result(std::move(request)), nullptr, {}});
}

void Queue::enqueue_once(Waiting waiting) {
  const model::RequestId id = waiting.id;
  if (const store::Row<store::AnsweredRequest> before = store_.answered(id)) {
    return waiting.answer(before->outcome);
  }
  const auto [first, is_first] = once_.try_emplace(id);
  if (!is_first) {
    if (first->second.size() < kWaitingMax) return first->second.push_back(waiting.answer);
    return waiting.answer(
        fail(ErrorKind::unavailable,
             "too many callers are waiting for the same request; try again later"));
  }
  waiting.answer = [this, id, answer = std::move(waiting.answer)](const auto& result) {
    const auto again = once_.extract(id);
    answer(result);
    for (const Answer& other : again.mapped()) other(result);
  };
  enqueue(std::move(waiting));
}

void Queue::enqueue(Waiting waiting) {
  std::optional<Error> refusal;
  if (stopped_) refusal = Error{ErrorKind::cancelled, "the daemon is stopping"};
  if (!leading_ && !stopped_) {
    refusal = Error{ErrorKind::unavailable, raft().broken() ? raft().broken()->message
                                                            : "the swarm does not have a leader"};
  }
  if (waiting.answer && waiting_.size() >= kWaitingMax) {
    refusal = Error{ErrorKind::unavailable, "too many requests are waiting; try again later"};
  }
  if (refusal) {
    if (waiting.answer) waiting.answer(fail(*refusal));
    return;
  }
  waiting_.push_back(std::move(waiting));
  schedule_pump();
}

// Processes the queue later, not now, so that all requests from one iteration of the event loop are
// batched into one transaction.
void Queue::schedule_pump() {
  if (pump_scheduled_ || in_flight_ || stopped_) return;
  pump_scheduled_ = true;
  const auto run = [this] {
    pump_scheduled_ = false;
    pump();
  };
  asio::post(loop_, background_.guard(run));
}

void Queue::pump() {
  if (!leading_ || in_flight_ || (waiting_.empty() && !planner_due_)) return;
  // Raft accepts no proposals during a leadership transfer, so retrying is pointless.
  held_back_ = raft().transferring();
  if (held_back_ || propose_clock_step()) return;
  if (!planner_.load(store_)) return schedule_pump();
  const model::WallTime now = this->now();
  const std::chrono::nanoseconds began = base::mono_now();
  store::Draft draft(store_);
  std::vector<Waiting> batch = run_batch(draft);
  const Status planned = planner_.run(draft, now);
  planning_times_.add(base::mono_now() - began);
  planner_due_ = false;
  if (!planned) return drop(std::move(batch), planned.error());
  std::vector<store::Part> parts;
  if (!draft.empty()) parts = store::split(draft, now, raft::kEntryBytesMax);
  if (const Status accepted = acceptable(parts); !accepted) {
    return drop(std::move(batch), accepted.error());
  }
  planner_due_ = planner_.unfinished();
  arm_deadline();
  std::vector<Settled> settled;
  for (Waiting& done : batch) {
    if (!done.answer) continue;
    if (done.verdict && !draft.empty()) {
      settled.push_back({std::move(done.answer), std::move(*done.verdict)});
    } else {
      done.answer(done.verdict);
    }
  }
  if (!parts.empty()) propose(std::move(parts), std::move(settled));
  if (planner_due_ || !waiting_.empty()) schedule_pump();
}

// Runs a batch of waiting requests, collecting their uncommitted changes in `draft`, and returns
// those requests. Each Lane (class of requests) may add up to kLaneWeightMax of work. After a whole
// batch has failed (see drop()), its requests are rerun one per batch, counted by `alone_`, so that
// a bad request doesn't fail the others.
std::vector<Queue::Waiting> Queue::run_batch(store::Draft& draft) {
  std::vector<Waiting> batch;
  std::array<size_t, 3> weights{};
  for (auto next = waiting_.begin(); next != waiting_.end() && (alone_ == 0 || batch.empty());) {
    const auto place = next++;
    size_t& weight = weights[static_cast<size_t>(place->lane)];
    if (weight >= kLaneWeightMax) continue;
    Waiting waiting = std::move(*place);
    waiting_.erase(place);
    if (const auto before = waiting.id ? store_.answered(waiting.id) : nullptr) {
      waiting.answer(before->outcome);  // committed while this one waited
      continue;
    }
    size_t seen = draft.journal().size();
    const size_t visits = draft.visits();
    waiting.verdict = waiting.request(draft);
    waiting.reads = std::max(waiting.reads, (draft.visits() - visits) / store::kVisitsPerRead);
    if (waiting.verdict && waiting.id) draft.answer(waiting.id, *waiting.verdict);
    size_t own = seen == draft.journal().size() ? kUnchangedWeight : kAnswerWeight;
    for (; seen < draft.journal().size(); ++seen) own += weight_of(draft.journal()[seen], draft);
    weight += std::max(own, waiting.reads / kReadsPerWeight);
    batch.push_back(std::move(waiting));
  }
  if (alone_ > 0) --alone_;
  return batch;
}

// Handles a batch of requests that can't be committed. Either its result is too large to store, or
// the planner, which adds follow-up changes such as new tasks, never ran out of changes to add.
// Each request is retried alone, to find and reject the one responsible.
void Queue::drop(std::vector<Waiting> batch, const Error& why) {
  invalidate_planner();
  if (batch.size() == 1) {
    base::log_error("manager", "a request is refused: " + why.message);
    if (batch.front().answer) batch.front().answer(fail(why));
    planner_due_ = true;  // independently due work must still be planned
    schedule_pump();
  } else if (batch.empty()) {
    // The planner, which creates and schedules tasks, failed on work that no request had triggered,
    // so there is no request to reject. Only log the error: this manager stays the leader, and
    // tasks keep running. The next request runs the planner again, and is refused if the failure
    // repeats.
    base::log_error("manager", why.message);
  } else {
    alone_ = batch.size();
    waiting_.insert(waiting_.begin(), std::make_move_iterator(batch.begin()),
                    std::make_move_iterator(batch.end()));
  }
  if (!waiting_.empty()) schedule_pump();
}

void Queue::propose(std::vector<store::Part> parts, std::vector<Settled> settled) {
  in_flight_.emplace();
  in_flight_->proposed_at = base::mono_now();
  in_flight_->settled = std::move(settled);
  std::vector<raft::ProposalId> ids;
  for (auto& [transaction, bytes] : parts) {
    ids.push_back(member_->next_proposal());
    in_flight_->proposals.emplace(ids.back(), std::move(transaction));
  }
  for (size_t i = 0; i < ids.size(); ++i) member_->propose(ids[i], std::move(parts[i].bytes));
}

Status Queue::apply(const raft::Committed& committed) {
  if (committed.entry.kind != raft::EntryKind::normal) return {};
  store::Transaction transaction;
  bool own = false;
  if (committed.proposal && in_flight_) {
    const auto it = in_flight_->proposals.find(*committed.proposal);
    if (it != in_flight_->proposals.end()) {
      own = true;
      transaction = std::move(it->second);
      in_flight_->proposals.erase(it);
    }
  }
  if (!own) {
    auto decoded = store::decode_transaction(*committed.entry.bytes);
    if (!decoded) {
      // The entry can't be decoded, although its checksum is valid and a leader wrote it. So that
      // leader must have run a newer version of skep.
      unreadable_ = Error{ErrorKind::unimplemented, decoded.error().message}.within(
          "entry " + std::to_string(committed.entry.index.value));
      return fail(*unreadable_);
    }
    transaction = std::move(*decoded);
    invalidate_planner();
  }
  bytes_since_snapshot_ += committed.entry.bytes->size();
  const store::Applied applied = apply_to_store(committed.entry.index, transaction);
  if (transaction.stepped_from || (!own && transaction.time > now()))
    continue_from_store(own ? in_flight_->proposed_at : base::mono_now());
  events_.applied(applied);
  if (own && in_flight_->proposals.empty()) {
    const InFlight finished = std::move(*in_flight_);
    in_flight_.reset();
    commit_times_.add(base::mono_now() - finished.proposed_at);
    for (const Settled& one : finished.settled) one.answer(one.result);
    schedule_pump();
  }
  return {};
}

store::Applied Queue::apply_to_store(raft::Index index, const store::Transaction& transaction) {
  const store::Row<model::Cluster> cluster = store_.cluster();
  if (!cluster || cluster->feature_level >= model::kNewestFeatureLevel)
    return store_.apply(index.value, transaction);
  BeforeUpgrade before{{store_.applied_index()},
                       std::make_shared<const store::State>(store_.dump())};
  store::Applied applied = store_.apply(index.value, transaction);
  if (store_.cluster()->feature_level > cluster->feature_level) before_upgrade_ = std::move(before);
  return applied;
}

// Decodes a snapshot, and returns a function that installs it as the store. load() runs on another
// thread, so it must not touch any member. The returned function runs on the event loop.
Result<std::function<void()>> Queue::load(raft::Index at, const std::string& state) {
  SKEP_TRY_ASSIGN(store::State rows, store::decode_state(state));
  const auto fresh = std::make_shared<store::Store>();
  fresh->load(at.value, std::move(rows));
  return [this, fresh] {
    std::swap(store_, *fresh);
    continue_from_store(base::mono_now());
    bytes_since_snapshot_ = 0;
    if (events_.reloaded) events_.reloaded();
  };
}

void Queue::note_role(const raft::RoleChange& change) {
  if (change.role == raft::RoleName::leader) return;
  if (std::exchange(leading_, false)) {
    base::log_warning("manager", "no longer the leader: " + change.reason);
    deadline_timer_.cancel();
    // This manager no longer leads, so fail the waiting requests. None of them has been proposed to
    // raft, so they certainly had no effect, and the error is `unavailable`.
    const auto& broken = raft().broken();
    refuse_waiting({ErrorKind::unavailable, broken ? broken->message : "no longer the leader"});
  }
  if (events_.following) events_.following();
}

void Queue::note_broken() {
  if (!raft().broken() || std::exchange(broken_told_, true) || !events_.broken) return;
  const auto report = [this] { events_.broken(unreadable_ ? *unreadable_ : *raft().broken()); };
  asio::post(loop_, background_.guard(report));
}

// Starts leading once the whole log is applied: a newly elected manager's store may still lag.
void Queue::maybe_lead() {
  if (leading_ || !member_->delivered_all() || !raft().leader_is_ready()) return;
  // A restarted manager normally learns the cluster-wide time from another manager. If nobody has
  // told this manager the time since it started, all managers may have been down. In that case
  // advance the time to the system clock, to account for the downtime.
  if (!time_index_) last_time_ = std::max(now(), base::wall_now());
  time_index_ = store_.applied_index();
  leading_ = true;
  invalidate_planner();
  planner_due_ = true;
  schedule_pump();
  events_.leading();
}

void Queue::maybe_snapshot() {
  const store::Row<model::Cluster> cluster = store_.cluster();
  if (!cluster || stopped_ || member_->saving_snapshot() || member_->loading_snapshot()) return;
  const uint64_t applied = store_.applied_index();
  const uint64_t since_last = applied - std::min(applied, raft().snapshot_index().value);
  const SnapshotNeed need = snapshot_need({since_last, bytes_since_snapshot_},
                                          cluster->spec.snapshot_interval, store_.task_count());
  const bool due = snapshot_due_ && applied >= snapshot_due_->value && since_last > 0;
  if (!due && need == SnapshotNeed::none) return;
  if (need != SnapshotNeed::overdue && member_->follower_catching_up()) return;
  // Copying the state is quick. The disk thread does the encoding.
  const auto state = std::make_shared<const store::State>(store_.dump());
  member_->take_snapshot({applied}, due ? 0 : cluster->spec.log_entries_for_slow_followers,
                         [state](const auto& sink) { return store::encode(*state, sink); });
  bytes_since_snapshot_ = 0;
  if (due) snapshot_due_.reset();
}

void Queue::snapshot_soon() {
  snapshot_due_ = raft().last_index();
  maybe_snapshot();
}

void Queue::abandon_in_flight(const Error& why) {
  if (!in_flight_) return;
  const InFlight lost = std::move(*in_flight_);
  in_flight_.reset();
  for (const Settled& one : lost.settled) one.answer(fail(why));
  // The planner, which creates and schedules tasks, has updated its caches as if this proposal
  // would be committed. Raft has dropped the proposal, so discard those caches.
  invalidate_planner();
  planner_due_ = true;
  schedule_pump();
}

void Queue::invalidate_planner() {
  planner::Modules old = planner_.invalidate();
  if (!old.empty()) member_->discard(std::move(old));
}

void Queue::arm_deadline() {
  const std::optional<model::WallTime> next = planner_.next_deadline();
  if (!next) {
    deadline_timer_.cancel();
    return;
  }
  deadline_timer_.expires_after(std::max(*next - now(), model::Nanoseconds(0)));
  // The guard is needed because cancelling the timer doesn't stop a handler that is already queued.
  deadline_timer_.async_wait(background_.guard([this](const boost::system::error_code& error) {
    if (error) return;
    planner_due_ = true;
    schedule_pump();
  }));
}

}  // namespace skep::manager
