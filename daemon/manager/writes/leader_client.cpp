// Retries writes and read barriers until a leader answers. There is a pause between attempts,
// unless the leader has changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/leader_client.hpp"

#include "core/model/codec/common.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

using identity::Method;
using std::chrono::milliseconds;

// How long a caller waits for a leader to perform its write, including elections.
constexpr milliseconds kWriteLimit{20'000};
constexpr milliseconds kForwardDeadline{10'000};
constexpr milliseconds kRetryPause{100};

// How long a caller waits while no leader is known: the longest election timeout, and 4 s.
milliseconds leader_limit(const raft::Raft& raft) {
  return kTick * static_cast<int64_t>(raft::kElectionTicksMax * raft.timeout_factor()) +
         milliseconds(4'000);
}

Error no_leader() {
  return {ErrorKind::unavailable, std::string(kNoLeaderMessage)};
}

}  // namespace

LeaderClient::LeaderClient(asio::io_context& loop, Queue& queue, const Roster& roster,
                           const Peers& peers, model::IdSource& ids,
                           pki::NodeCredentials credentials, Alive alive)
    : queue_(queue),
      roster_(roster),
      peers_(peers),
      ids_(ids),
      forwarder_(std::make_shared<Forwarder>(loop.get_executor(), std::move(credentials))),
      leader_changed_(loop.get_executor()),
      alive_(std::move(alive)) {}

asio::awaitable<Result<std::string>> LeaderClient::write(Write write) {
  return this->write(std::move(write), model::RequestId{ids_.next()});
}

asio::awaitable<Result<std::string>> LeaderClient::write(Write write, model::RequestId id) {
  const auto end = base::mono_now() + kWriteLimit;
  const Alive alive = alive_;
  Error last = no_leader();
  auto led = base::mono_now();
  uint64_t not_through = 0;
  while (!alive.expired()) {
    if (last.kind != ErrorKind::unknown_outcome) not_through = queue_.store().applied_index();
    const uint64_t seen = leader_changes_;
    Result<std::string> outcome = fail(no_leader());
    const std::string address = roster_.leader_address();
    if (queue_.leading()) {
      outcome = co_await perform_here(write, id, not_through);
    } else if (!address.empty()) {
      outcome = co_await perform_there(address, write, id, not_through);
    }
    if (outcome) co_return outcome;
    if (alive.expired() && outcome.error().kind == ErrorKind::unknown_outcome) co_return outcome;
    if (alive.expired()) break;
    // Note when a leader was last known. The retries end after leader_limit() without one: an
    // election is quicker, so this manager is then cut off from the others.
    if (queue_.leading() || !address.empty()) led = base::mono_now();
    const ErrorKind kind = outcome.error().kind;
    // Retry only after `unavailable` or `unknown_outcome`: another leader may then succeed. All
    // attempts have the same request id, so the write isn't applied twice.
    if (kind != ErrorKind::unavailable && kind != ErrorKind::unknown_outcome) {
      // If an earlier attempt ended in `unknown_outcome`, the write may have been applied. A retry
      // that fails as `exhausted` or `internal` doesn't rule that out, so return the earlier error.
      const bool unjudged = kind == ErrorKind::exhausted || kind == ErrorKind::internal;
      if (unjudged && last.kind == ErrorKind::unknown_outcome) co_return fail(last);
      co_return outcome;
    }
    if (last.kind != ErrorKind::unknown_outcome) last = outcome.error();
    if (base::mono_now() >= end || base::mono_now() - led >= leader_limit(queue_.member().raft()))
      co_return fail(last);
    if (seen == leader_changes_) co_await leader_changed_.changed_within(kRetryPause);
  }
  // The manager is stopping. If an attempt's outcome is unknown, as after a failure of the leader's
  // disk, report that: the write may have been applied.
  if (last.kind == ErrorKind::unknown_outcome) co_return fail(last);
  co_return manager_stopping();
}

asio::awaitable<Status> LeaderClient::fresh() {
  const auto end = base::mono_now() + leader_limit(queue_.member().raft());
  const Alive alive = alive_;
  while (!alive.expired()) {
    const uint64_t seen = leader_changes_;
    const Status read = co_await queue_.member().read();
    if (read || read.error().kind == ErrorKind::cancelled) co_return read;
    if (alive.expired() || base::mono_now() >= end) break;
    if (seen == leader_changes_) co_await leader_changed_.changed_within(kRetryPause);
  }
  co_return fail(no_leader());
}

asio::awaitable<void> LeaderClient::finish_election() {
  // A newly elected leader can't serve until it knows what earlier leaders have committed. That
  // takes only one disk flush, so wait for it here instead of sending the caller to another
  // manager.
  const auto end = base::mono_now() + leader_limit(queue_.member().raft());
  const Alive alive = alive_;
  while (queue_.member().raft().is_leader() && !queue_.leading() && base::mono_now() < end) {
    co_await leader_changed_.changed_within(kRetryPause);
    if (alive.expired()) co_return;
  }
}

asio::awaitable<Result<std::string>> LeaderClient::perform_here(Write write, model::RequestId id,
                                                                uint64_t not_through) {
  // If this is a retry of a request that has already completed, return its recorded outcome. Check
  // that first, so that it works even if the disk is now full.
  if (const auto before = queue_.store().answered(id)) co_return before->outcome;
  const std::optional<Error>& full = queue_.member().read_only();
  if (full && needs_disk_space(write, queue_.store())) {
    co_return fail(
        full->kind,
        full->message +
            ", so nothing can be added: remove or scale down what uses up its space or its inodes");
  }
  Queue::Asked request = [this, not_through,
                          write = std::move(write)](store::Draft& draft) -> Result<std::string> {
    if (not_through < queue_.store().forgotten_through()) {
      return fail(ErrorKind::unavailable,
                  "this manager is too far behind the leader; try again, or use another manager");
    }
    GroupFacts facts;
    facts.configuration = queue_.member().raft().configuration();
    facts.reachable = [this](raft::RaftId member) {
      return member == queue_.member().raft().self() || peers_.reachable(member);
    };
    return perform(write, draft, facts, ids_, queue_.now());
  };
  co_return co_await queue_.submit_once(id, std::move(request));
}

asio::awaitable<Result<std::string>> LeaderClient::perform_there(const std::string& address,
                                                                 const Write& write,
                                                                 model::RequestId id,
                                                                 uint64_t not_through) {
  if (!readable_by_all(write, queue_.store())) {
    // The write uses a feature that, according to the local store, not all managers support yet.
    // The last old manager may just have been upgraded, so catch up with the leader and check the
    // cluster's feature level again.
    const Alive alive = alive_;
    SKEP_CO_TRY(co_await fresh());
    if (alive.expired()) co_return manager_stopping();
    SKEP_CO_TRY(readable_by_all(write, queue_.store()));
  }
  rpc::ForwardRequest request;
  request.set_request_id(codec::encode_id(id));
  request.set_not_through(not_through);
  encode(write, &request);
  std::string payload = request.SerializeAsString();
  const auto forwarder = forwarder_;
  SKEP_CO_TRY_ASSIGN(
      const std::string answer,
      co_await forwarder->call(address, Method::forward, std::move(payload), kForwardDeadline));
  rpc::ForwardReply reply;
  if (!reply.ParseFromString(answer)) {
    co_return fail(ErrorKind::internal, "the leader's answer can't be read");
  }
  co_return reply.result();
}

asio::awaitable<Result<std::string>> LeaderClient::forward(Method method, std::string payload,
                                                           milliseconds deadline) {
  const std::string address = roster_.leader_address();
  if (address.empty()) co_return fail(ErrorKind::unavailable, "the swarm has no leader");
  const std::shared_ptr<Forwarder> forwarder = forwarder_;
  co_return co_await forwarder->call(address, method, std::move(payload), deadline);
}

// Once a new leader is known, abandons the calls forwarded to the previous one, which may be
// partitioned and never respond. During an election they keep waiting, since it may still respond.
void LeaderClient::note_leader() {
  const raft::Raft& raft = queue_.member().raft();
  const std::pair present(raft.term(), raft.leader());
  if (present.second && present != forwarding_to_) {
    forwarding_to_ = present;
    forwarder_->abandon("another manager leads");
  }
  ++leader_changes_;
  leader_changed_.notify();
}

void LeaderClient::set_credentials(pki::NodeCredentials credentials) {
  forwarder_->set_credentials(std::move(credentials));
}

void LeaderClient::stop() {
  forwarder_->stop();
  leader_changed_.notify();
}

}  // namespace skep::manager
