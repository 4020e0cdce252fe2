// Runs raft for this manager: feeds it time, disk results and messages, and reports the outcomes
// through callbacks.
//
// A *step* gives raft one input and handles its outputs. Steps never nest: input that arrives
// during one, such as a callback's proposal, waits until it ends. The outputs are handled in the
// order that raft requires: issue disk writes, send messages, load any received snapshot, then
// deliver committed entries. While a snapshot is loading from disk, later entries wait. A long run
// of entries is delivered in batches, and the event loop does other work between them.
//
// It knows nothing about the cluster: entries are bytes, and a callback routes messages. Everything
// runs on the daemon's loop, including the callbacks, which must not destroy the member.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/raft/raft.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/storage/log_store.hpp"
#include "daemon/storage/persister.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::manager {

namespace asio = boost::asio;

// The duration of a raft tick.
inline constexpr std::chrono::milliseconds kTick{50};

class RaftMember {
 public:
  struct Events {
    // Applies an entry. Called once per entry, in order. Errors: the entry is unreadable. No later
    // entry is then delivered, and the member stops participating, as after a disk failure.
    std::function<Status(const raft::Committed&)> committed;
    // Decodes a snapshot, and returns a function that installs it as the state machine's state.
    // `load` runs on a background thread, so that a large state doesn't block the loop. The
    // returned function runs on the loop, but is destroyed on the background thread, so that the
    // replaced state is freed there. Errors: the snapshot is unreadable.
    std::function<Result<std::function<void()>>(raft::Index, const std::string& state)> load;
    std::function<void(const raft::Dropped&)> dropped;
    std::function<void(const raft::RoleChange&)> role;
    // Sends a message to another member. It may be lost; raft resends what matters.
    std::function<void(const raft::Message&)> send;
    // Called for each incoming message. On an error the message is logged and dropped.
    std::function<Status(raft::RaftId)> check_sender;
    // Called when raft has processed an input, after all other callbacks that it caused.
    std::function<void()> settled;
  };

  // Restores the state from disk. No events fire before start(). Errors: those of Raft::start.
  static Result<std::unique_ptr<RaftMember>> open(asio::io_context& loop,
                                                  std::unique_ptr<storage::LogStore> log,
                                                  const storage::Loaded& loaded, uint64_t seed,
                                                  Events events);
  ~RaftMember();
  RaftMember(const RaftMember&) = delete;
  RaftMember& operator=(const RaftMember&) = delete;

  // Starts the member. The committed entries of the stored log are all delivered in one batch, so
  // that a restarted manager never acts on a half-replayed state, older than the one it had before
  // the restart. Call once.
  void start();
  // Stops all events and disk writes. Waiting reads and changes fail with `cancelled`.
  void stop();

  // An id for propose(). Record it before proposing, because the outcome may arrive immediately.
  raft::ProposalId next_proposal() { return {++last_proposal_}; }
  // Proposes a log entry. The callback Events::committed or Events::dropped reports the outcome.
  void propose(raft::ProposalId id, std::string bytes);
  void receive(raft::Message message);
  void set_peers_slow(bool slow) { raft_.set_peers_slow(slow); }  // see raft::Raft
  // Asks raft to transfer the leadership to `to`. If `to` is zero, raft chooses the successor.
  void transfer(raft::RaftId to);
  // Changes the raft group's members, and waits until the change is committed. Fails if raft drops
  // the proposal, as when another change is in progress (see raft::ChangeConfiguration).
  asio::awaitable<Status> change(raft::Configuration configuration);
  // Waits until everything committed before the call has been applied. Errors: unavailable.
  asio::awaitable<Status> read();

  // Saves a snapshot of the state as of `applied`, produced by `write` (Persister::save_snapshot).
  // Requires: no save is in progress.
  void take_snapshot(raft::Index applied, uint64_t keep_entries,
                     storage::Persister::SnapshotWrite write);
  // Whether the member lacks only a few entries, which it can get without a snapshot.
  bool caught_up(const raft::MemberProgress& member) const;
  // Whether a reachable follower is still catching up with the leader's log. If the leader took a
  // new snapshot now, that follower would have to start over.
  bool follower_catching_up() const;

  // Destroys something large on another thread.
  template <class T>
  void discard(T state) {
    asio::post(reader_, [gone = std::move(state)] {});
  }

  // The raft log on disk is encrypted with a data key, which the operator's unlock key can protect
  // in turn. Sets or removes the unlock key, and switches to a new data key. Returns true if some
  // data is still encrypted with an older data key. Fails on disk errors.
  asio::awaitable<Result<bool>> set_unlock_key(std::optional<storage::UnlockKey> key);

  // Holds an error while the disk is nearly full, and no new raft entries should be proposed.
  const std::optional<Error>& read_only() const { return read_only_; }
  // A warning that the disk is nearly full or unresponsive. Empty if it is healthy.
  std::string disk_warning() const;
  const storage::Identity& identity() const { return identity_; }
  bool saving_snapshot() const { return saving_; }
  // Whether a received snapshot is being loaded. Meanwhile, committed entries that follow the
  // snapshot aren't passed to Events::committed yet.
  bool loading_snapshot() const { return loading_.has_value(); }
  // Whether every committed entry that raft has output has been passed to Events::committed.
  bool delivered_all() const { return told_ == raft_.handed_out(); }

  const raft::Raft& raft() const { return raft_; }
  // Every member's progress. Empty except on the leader.
  std::vector<raft::MemberProgress> progress() const;

 private:
  using Answer = std::function<void(Status)>;

  RaftMember(asio::io_context& loop, std::unique_ptr<storage::LogStore> log,
             storage::Identity identity, raft::Raft raft, uint64_t seed, Events events);

  raft::Tick tick_at(raft::Tick clock) const;
  void step(raft::Input input);
  void carry_out(raft::Output output);
  void log_role(const raft::RoleChange& change);
  void log_refusal(const raft::RefusedMessage& refused);
  void persist(raft::Persist persist);
  void expect_disk();
  void heard_disk();
  void note_space(const storage::DiskSpace& space);
  void read_chunk(raft::ReadChunk chunk);
  void store_chunk(raft::StoreChunk chunk);
  void load_snapshot(raft::SnapshotPointer at);
  void take_up(raft::SnapshotPointer at, Result<std::function<void()>> loaded);
  void tell_entries();
  void tell_dropped(const raft::Dropped& dropped);
  void pause_entries();
  void tell_reads();
  void answer(Answer answer, Status status);
  void arm_tick();
  bool needs_ticks() const;

  asio::io_context& loop_;
  storage::Identity identity_;
  raft::Raft raft_;
  Events events_;
  async::CoroutineGroup background_{loop_.get_executor()};  // guards the callbacks until stop()
  storage::Persister persister_;
  std::deque<raft::Input> inputs_;                      // received during a step
  std::deque<raft::Committed> committed_;               // not delivered yet
  std::map<raft::ReadId, Answer> reads_;                // waiting for their index
  std::multimap<raft::Index, Answer> confirmed_reads_;  // waiting for that entry
  std::map<raft::ProposalId, Answer> changes_;
  asio::steady_timer tick_timer_;
  asio::steady_timer silence_timer_;  // runs while a persist is in flight
  asio::steady_timer pause_timer_;    // runs between two batches of entries
  raft::Tick clock_;                  // the real time of the last step
  raft::Tick tick_;                   // the time that raft was given then
  raft::Tick timer_tick_;             // raft's time at the last TimePassed
  raft::Tick wake_at_;                // the real time for which tick_timer_ is set
  // How far into a tick a member without the leadership wakes. It is random, so that two members
  // whose election timeouts end in the same tick don't split the vote.
  const std::chrono::nanoseconds phase_;
  bool disk_silent_ = false;
  std::optional<raft::SnapshotPointer> loading_;  // being read from disk for delivery
  raft::Index told_;                              // the last entry delivered, or the snapshot's
  uint64_t last_proposal_ = 0;
  uint64_t last_read_ = 0;
  bool started_ = false;
  bool paused_ = false;
  bool stepping_ = false;
  bool saving_ = false;
  bool stopped_ = false;
  bool unreadable_ = false;  // the entry after told_ can't be applied
  std::optional<Error> read_only_;
  std::optional<raft::RoleChange> logged_role_;
  transport::LimitedLog refusal_log_;
  // A thread that decodes received snapshots and destroys large objects, off the event loop.
  // Declared last, so it is joined before the other members are destroyed.
  asio::thread_pool reader_{1};
};

}  // namespace skep::manager
