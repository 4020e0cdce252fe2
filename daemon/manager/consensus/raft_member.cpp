// Feeds inputs and timer ticks to the raft state machine, and carries out its outputs: disk writes,
// messages and committed entries.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/raft_member.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <boost/asio/async_result.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>

#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::manager {
namespace {

// If a write to the disk takes longer than this, the warning kSilent is logged.
constexpr std::chrono::seconds kSilenceLimit{2};
constexpr const char* kSilent = "the disk of this manager does not answer";
// Committed entries are applied in batches of about this size, so as not to stall the event loop. A
// batch changes at most about 3 000 rows, even if it has only deletions, the smallest changes.
constexpr size_t kBatchBytes = 64 << 10;
// The pause between applying two batches of raft entries, which lets network messages get through.
// Receiving a message takes many iterations of the event loop. Without the pause, every one of
// those iterations would also apply a whole batch.
constexpr std::chrono::milliseconds kBatchPause{1};

raft::Tick now_tick() {
  return {static_cast<uint64_t>(base::mono_now() / kTick)};
}

// Calls `start` with a callback, and resumes with the value that the callback gets later.
template <class T>
asio::awaitable<T> await_callback(std::function<void(std::function<void(T)>)> start) {
  const auto initiate = [&start](auto handler) {
    // The callback must be copyable, but a coroutine's handler isn't.
    auto shared = std::make_shared<decltype(handler)>(std::move(handler));
    start([shared](T result) { std::move (*shared)(std::move(result)); });
  };
  co_return co_await asio::async_initiate<const asio::use_awaitable_t<>, void(T)>(
      initiate, asio::use_awaitable);
}

tl::unexpected<Error> daemon_stopping() {
  return fail(ErrorKind::cancelled, "the daemon is stopping");
}

}  // namespace

Result<std::unique_ptr<RaftMember>> RaftMember::open(asio::io_context& loop,
                                                     std::unique_ptr<storage::LogStore> log,
                                                     const storage::Loaded& loaded, uint64_t seed,
                                                     Events events) {
  raft::Options options{loaded.identity.member, loaded.identity.cluster,
                        loaded.identity.incarnation, std::mt19937_64(seed),
                        loaded.identity.generation};
  SKEP_TRY_ASSIGN(raft::Raft raft,
                  raft::Raft::start(std::move(options), loaded.restored(), now_tick()));
  return std::unique_ptr<RaftMember>(new RaftMember(loop, std::move(log), loaded.identity,
                                                    std::move(raft), seed, std::move(events)));
}

RaftMember::RaftMember(asio::io_context& loop, std::unique_ptr<storage::LogStore> log,
                       storage::Identity identity, raft::Raft raft, uint64_t seed, Events events)
    : loop_(loop),
      identity_(identity),
      raft_(std::move(raft)),
      events_(std::move(events)),
      persister_(loop, std::move(log),
                 background_.guard([this](const storage::DiskSpace& space) { note_space(space); })),
      tick_timer_(loop),
      silence_timer_(loop),
      pause_timer_(loop),
      clock_(now_tick()),
      tick_(clock_),
      phase_(std::chrono::nanoseconds(static_cast<uint32_t>(seed)) % kTick),
      told_(raft_.snapshot_index()),
      refusal_log_([](std::string_view line) { base::log_warning("raft", line); }) {}

RaftMember::~RaftMember() {
  stop();
}

void RaftMember::note_space(const storage::DiskSpace& space) {
  if (space.read_only && !read_only_) base::log_warning("manager", space.read_only->message);
  read_only_ = space.read_only;
  if (events_.settled) events_.settled();
}

void RaftMember::start() {
  step(raft::TimePassed{});
  started_ = true;
}

void RaftMember::stop() {
  if (std::exchange(stopped_, true)) return;
  background_.cancel();
  tick_timer_.cancel();
  silence_timer_.cancel();
  pause_timer_.cancel();
  const Status why = daemon_stopping();
  for (auto& [id, read] : std::exchange(reads_, {})) answer(std::move(read), why);
  for (auto& [index, read] : std::exchange(confirmed_reads_, {})) answer(std::move(read), why);
  for (auto& [id, waiting] : std::exchange(changes_, {})) answer(std::move(waiting), why);
}

void RaftMember::propose(raft::ProposalId id, std::string bytes) {
  step(raft::Propose{id, std::move(bytes)});
}

void RaftMember::receive(raft::Message message) {
  if (const Status known = events_.check_sender(message.from); !known) {
    return log_refusal({message.from, known.error()});
  }
  step(std::move(message));
}

void RaftMember::transfer(raft::RaftId to) {
  step(raft::TransferLeadership{to});
}

asio::awaitable<Status> RaftMember::change(raft::Configuration configuration) {
  return await_callback<Status>([this, configuration](Answer done) {
    if (stopped_) return answer(std::move(done), daemon_stopping());
    const raft::ProposalId id = next_proposal();
    changes_[id] = std::move(done);
    step(raft::ChangeConfiguration{id, configuration});
  });
}

asio::awaitable<Status> RaftMember::read() {
  return await_callback<Status>([this](Answer done) {
    if (stopped_) return answer(std::move(done), daemon_stopping());
    const raft::ReadId id{++last_read_};
    reads_[id] = std::move(done);
    step(raft::ReadRequest{id});
  });
}

asio::awaitable<Result<bool>> RaftMember::set_unlock_key(std::optional<storage::UnlockKey> key) {
  return await_callback<Result<bool>>([this, key](std::function<void(Result<bool>)> done) {
    persister_.set_unlock_key(key, std::move(done));
  });
}

std::vector<raft::MemberProgress> RaftMember::progress() const {
  return raft_.progress(tick_at(now_tick()));
}

bool RaftMember::caught_up(const raft::MemberProgress& member) const {
  const raft::Log& log = raft_.log();
  if (member.match.value + raft::kCaughtUpEntries < log.last_index().value) return false;
  if (!log.reaches_back_to(member.match.next())) return false;
  size_t bytes = 0;
  for (raft::Index i = member.match.next(); i <= log.last_index(); i = i.next()) {
    bytes += log.at(i).bytes->size();
  }
  return bytes <= raft::kInFlightBytesMax;
}

bool RaftMember::follower_catching_up() const {
  return std::ranges::any_of(progress(), [this](const raft::MemberProgress& member) {
    return member.active && !caught_up(member);
  });
}

// Posts `answer` to the loop, so that the waiting coroutine doesn't resume while this object is
// still processing a raft event.
void RaftMember::answer(Answer answer, Status status) {
  asio::post(loop_, [answer = std::move(answer), status = std::move(status)]() mutable {
    answer(std::move(status));
  });
}

void RaftMember::take_snapshot(raft::Index applied, uint64_t keep_entries,
                               storage::Persister::SnapshotWrite write) {
  if (loading_ || stopped_) return;
  SKEP_ASSERT(!saving_, "one snapshot at a time");
  saving_ = true;
  const raft::SnapshotPointer at = raft_.snapshot_pointer(applied);
  const auto saved = [this, at, keep_entries](Status status) {
    saving_ = false;
    if (!status) return base::log_error("manager", "saving a snapshot: " + status.error().message);
    // step() drops the log entries that the snapshot covers. Hold them in a copy of the log, so
    // that discard() can free them on another thread instead of the event loop.
    raft::Log before = raft_.log();
    step(raft::SnapshotTaken{at.index, keep_entries});
    discard(std::move(before));
  };
  persister_.save_snapshot(at, std::move(write), background_.guard(saved));
}

// Converts real time to the time that raft sees. While this process's event loop is stalled it
// reads no messages, and raft could wrongly conclude that the other members are gone. So a short
// stall counts as only one heartbeat interval, or as the planned sleep if that is longer. A stall
// beyond the election timeout counts in full, because the others have held an election by then.
raft::Tick RaftMember::tick_at(raft::Tick clock) const {
  const uint64_t passed = clock.value - clock_.value;
  if (passed > raft::kElectionTicksMax * raft_.timeout_factor()) return {tick_.value + passed};
  const uint64_t expected = std::max(wake_at_.value, clock_.value + raft::kHeartbeatTicks);
  return {tick_.value + std::min(passed, expected - clock_.value)};
}

void RaftMember::step(raft::Input input) {
  if (stopped_) return;
  inputs_.push_back(std::move(input));
  if (std::exchange(stepping_, true)) return;
  while (!inputs_.empty() && !stopped_) {
    raft::Input next = std::move(inputs_.front());
    inputs_.pop_front();
    const raft::Tick clock = now_tick();
    tick_ = tick_at(clock);
    clock_ = clock;
    if (std::holds_alternative<raft::TimePassed>(next)) timer_tick_ = tick_;
    carry_out(raft_.step(std::move(next), tick_));
  }
  stepping_ = false;
  if (stopped_) return;
  if (needs_ticks()) arm_tick();
  if (events_.settled) events_.settled();
}

void RaftMember::carry_out(raft::Output output) {
  for (const raft::RoleChange& change : output.role_changes) {
    log_role(change);
    events_.role(change);
  }
  if (output.persist) persist(std::move(*output.persist));
  if (events_.send) {
    for (const raft::Message& message : output.messages) events_.send(message);
  }
  for (raft::ReadChunk& chunk : output.read_chunks) read_chunk(std::move(chunk));
  if (output.store_chunk) store_chunk(std::move(*output.store_chunk));
  if (output.load_snapshot) load_snapshot(std::move(*output.load_snapshot));
  for (raft::Committed& committed : output.committed) committed_.push_back(std::move(committed));
  tell_entries();
  for (const raft::Dropped& dropped : output.dropped) tell_dropped(dropped);
  for (const raft::ReadResult& result : output.reads) {
    const auto read = reads_.extract(result.read);
    if (!read) continue;
    if (result.index) {
      confirmed_reads_.emplace(*result.index, std::move(read.mapped()));
    } else {
      answer(std::move(read.mapped()), fail(result.index.error()));
    }
  }
  tell_reads();
  for (const raft::RefusedMessage& refused : output.refused) log_refusal(refused);
  if (output.compact_through) {
    persister_.compact(*output.compact_through, [](Status status) {
      if (!status) base::log_warning("manager", "compacting the log: " + status.error().message);
    });
  }
}

// A partitioned member becomes a candidate repeatedly. Log that only once.
void RaftMember::log_role(const raft::RoleChange& change) {
  const bool told = logged_role_ && logged_role_->role == change.role &&
                    logged_role_->term == change.term && logged_role_->leader == change.leader;
  if (told) return;
  logged_role_ = change;
  std::string what = "is a candidate";
  if (change.role == raft::RoleName::leader) what = "leads";
  if (change.role == raft::RoleName::follower) {
    what = change.leader ? "follows member " + std::to_string(change.leader.value)
                         : "is a follower with no known leader";
  }
  base::log_info(
      "raft", fmt::format("term {}: this manager {}: {}", change.term.value, what, change.reason));
  if (change.role != raft::RoleName::leader || raft_.timeout_factor() == 1) return;
  base::log_warning("raft", fmt::format("elections are frequent, so their timeout is {} times as "
                                        "long for now; are the managers' disks or processors busy?",
                                        raft_.timeout_factor()));
}

void RaftMember::log_refusal(const raft::RefusedMessage& refused) {
  refusal_log_.write(fmt::format("a message of member {} is refused: {}", refused.from.value,
                                 refused.why.message));
}

void RaftMember::persist(raft::Persist persist) {
  const raft::PersistDone done = persist.done();
  expect_disk();
  const auto persisted = [this, done](Status status) {
    heard_disk();
    if (status) return step(done);
    step(raft::PersistFailed{done.epoch, status.error().message});
  };
  persister_.persist(std::move(persist), background_.guard(persisted));
}

// Starts the timer that warns of an unresponsive disk. One suffices: raft's writes don't overlap.
void RaftMember::expect_disk() {
  silence_timer_.expires_after(kSilenceLimit);
  silence_timer_.async_wait(background_.guard([this](const boost::system::error_code& error) {
    // Check the expiry too: if the write finished just as the timer fired, heard_disk() has reset
    // the timer, but too late to cancel this callback.
    if (error || silence_timer_.expiry() > base::mono_time()) return;
    disk_silent_ = true;
    base::log_warning("manager", kSilent);
  }));
}

void RaftMember::heard_disk() {
  silence_timer_.expires_at(base::MonoTime::max());
  if (std::exchange(disk_silent_, false)) {
    base::log_info("manager", "the disk of this manager answers again");
  }
}

std::string RaftMember::disk_warning() const {
  if (disk_silent_) return kSilent;
  return read_only_ ? read_only_->message : std::string();
}

void RaftMember::read_chunk(raft::ReadChunk chunk) {
  const auto done = [this](raft::ChunkRead read, Status why) {
    if (!why) base::log_warning("manager", "reading a snapshot: " + why.error().message);
    step(std::move(read));
  };
  persister_.read_chunk(std::move(chunk), background_.guard(done));
}

void RaftMember::store_chunk(raft::StoreChunk chunk) {
  const auto done = [this](raft::ChunkStored stored, Status why) {
    if (!why) base::log_warning("manager", "storing a snapshot: " + why.error().message);
    step(std::move(stored));
  };
  persister_.store_chunk(std::move(chunk), background_.guard(done));
}

// Loads a received snapshot from disk. A failure means that the disk has lost acknowledged data.
void RaftMember::load_snapshot(raft::SnapshotPointer at) {
  loading_ = at;
  for (const raft::Committed& covered : std::exchange(committed_, {})) {
    if (!covered.proposal) continue;
    tell_dropped({*covered.proposal, {ErrorKind::unknown_outcome, "no longer the leader"}});
  }
  const auto take = background_.guard([this, at](Result<std::function<void()>> loaded) {
    if (loading_ == at) take_up(at, std::move(loaded));
  });
  const auto decode = [this, at, take](Result<storage::Snapshot> snapshot) {
    if (loading_ != at) return;  // a newer snapshot is on its way
    if (!snapshot) return take_up(at, fail(snapshot.error()));
    // Capturing `this` is safe, because the destructor waits for reader_.
    asio::post(reader_, [this, at, take, state = std::move(snapshot->state)] {
      auto loaded = events_.load(at.index, state);
      asio::post(loop_, [take, loaded = std::move(loaded)]() mutable { take(std::move(loaded)); });
    });
  };
  persister_.load_snapshot(at, background_.guard(decode));
}

void RaftMember::take_up(raft::SnapshotPointer at, Result<std::function<void()>> loaded) {
  if (!loaded) {
    step(raft::PersistFailed{{}, "the snapshot that came in: " + loaded.error().message});
    return;
  }
  (*loaded)();
  discard(std::move(*loaded));
  loading_.reset();
  told_ = at.index;
  tell_entries();
  tell_reads();
  if (events_.settled) events_.settled();
}

void RaftMember::tell_entries() {
  size_t bytes = 0;
  while (!committed_.empty() && !paused_ && !loading_ && !stopped_ && !unreadable_) {
    const raft::Committed committed = std::move(committed_.front());
    committed_.pop_front();
    bytes += committed.entry.bytes->size();
    const raft::Index before = std::exchange(told_, committed.entry.index);
    if (committed.proposal && committed.entry.kind == raft::EntryKind::configuration) {
      const auto change = changes_.find(*committed.proposal);
      if (change == changes_.end()) continue;
      answer(std::move(change->second), {});
      changes_.erase(change);
      continue;
    }
    if (const Status applied = events_.committed(committed); !applied) {
      unreadable_ = true;
      told_ = before;  // reads must not treat this as fresh
      return step(raft::PersistFailed{{}, applied.error().message});
    }
    if (started_ && bytes >= kBatchBytes) pause_entries();
  }
}

void RaftMember::pause_entries() {
  paused_ = true;
  pause_timer_.expires_after(kBatchPause);
  pause_timer_.async_wait(background_.guard([this](const boost::system::error_code& error) {
    if (error) return;
    paused_ = false;
    step(raft::TimePassed{});
  }));
}

void RaftMember::tell_dropped(const raft::Dropped& dropped) {
  const auto change = changes_.extract(dropped.proposal);
  if (!change) return events_.dropped(dropped);
  answer(std::move(change.mapped()), fail(dropped.why));
}

void RaftMember::tell_reads() {
  while (!confirmed_reads_.empty() && confirmed_reads_.begin()->first <= told_) {
    answer(std::move(confirmed_reads_.extract(confirmed_reads_.begin()).mapped()), {});
  }
}

// Whether raft's periodic timer must run. It needn't once this manager is the leader and the only
// member of the raft group.
bool RaftMember::needs_ticks() const {
  return !raft_.leader_is_ready() || raft_.configuration().members().size() > 1;
}

// Sets the timer for the next tick that raft needs. A follower's timer doesn't fire while the
// leader's heartbeats arrive on time, because each of them moves it.
void RaftMember::arm_tick() {
  const raft::Tick due = std::max(raft_.idle_until(), timer_tick_.next());
  raft::Tick wake_at{clock_.value + due.value - tick_.value};
  // A leader sleeps until a multiple of the heartbeat interval, to wake together with the periodic
  // jobs (base::until_next()). That delays one heartbeat by a tick; the next ones are in step.
  while (raft_.is_leader() && due > tick_ && wake_at.value % raft::kHeartbeatTicks != 0)
    wake_at = wake_at.next();
  if (std::exchange(wake_at_, wake_at) == wake_at) return;
  const base::MonoTime begin(kTick * static_cast<int64_t>(wake_at.value));
  tick_timer_.expires_at(raft_.is_leader() ? begin : begin + phase_);
  tick_timer_.async_wait(background_.guard([this](const boost::system::error_code& error) {
    if (!error) step(raft::TimePassed{});
  }));
}

}  // namespace skep::manager
