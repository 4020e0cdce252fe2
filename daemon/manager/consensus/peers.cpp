// Sends raft messages to the other managers. Each Lane has a queue, a connection, and a coroutine
// that writes the queued messages to the connection in batches.
//
// Raft messages are sent one-way, since acknowledgements would double the frames and raft has its
// own. An occasional batch does request one, to confirm that the peer is still reading. The amount
// of unacknowledged data is bounded.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/peers.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <deque>
#include <random>

#include "core/raft/codec/message_codec.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/rpc_client.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::manager {
namespace {

using std::chrono::milliseconds;
using transport::Method;

constexpr size_t kQueueMessagesMax = 1024;
constexpr size_t kQueueBytesMax = 16 << 20;
// The size limit for a batch of raft messages to one peer, well below the transport's frame limit
// of 4 MiB. A larger message is sent alone, and also fits a frame.
constexpr size_t kBatchBytesMax = 2 << 20;
// This timeout, kCallDeadline and kReachableFor grow for a slow peer (transport::Timeouts).
constexpr milliseconds kConnectTimeout{1'000};
// Redial a peer that accepts nothing for this long.
constexpr milliseconds kCallDeadline{2'000};
// Snapshots are rare, so their connection is closed after this long without a chunk.
constexpr milliseconds kSnapshotIdleMax{2'000};
// While there is traffic, request an acknowledgement at this interval or after this many bytes. The
// interval spans several heartbeats, and is well below kReachableFor.
constexpr milliseconds kAskPeriod{500};
constexpr size_t kAskBytes = 256 << 10;
// Sending to a peer pauses while this many bytes are unacknowledged. That keeps the connection's
// send queue below Connection::kQueueBytesMax, at which the connection would be closed.
constexpr size_t kUnansweredBytesMax = 4 << 20;
constexpr milliseconds kPauseMin{50};
constexpr milliseconds kPauseMax{500};
// A member counts as reachable for this long after its last response. That spans many heartbeats,
// which the leader sends every 100 ms.
constexpr milliseconds kReachableFor{2'000};
// Limits on the number and length of peer addresses learnt from incoming raft messages. They are
// needed because a sender can claim any raft id and any address.
constexpr size_t kLearntMax = 64;
constexpr size_t kLearntAddressBytesMax = 512;

}  // namespace

// State shared with the send queues (Lane), which may outlive the Peers object.
struct Peers::Shared : std::enable_shared_from_this<Shared> {
  Shared(asio::any_io_executor on, PeersOptions with, std::function<void()> to)
      : loop(std::move(on)),
        options(std::move(with)),
        changed(std::move(to)),
        random(options.seed) {}

  // The callback is posted to the event loop, because it may destroy the caller.
  void note_generation(raft::Generation seen, std::string address) {
    if (seen.value == 0) return;
    asio::post(loop, [self = shared_from_this(), seen, from = std::move(address)] {
      if (!self->stopped && self->options.generation_seen)
        self->options.generation_seen(seen, from);
    });
  }

  asio::any_io_executor loop;
  PeersOptions options;
  std::function<void()> changed;
  std::mt19937_64 random;
  std::shared_ptr<transport::TlsCache> tls = std::make_shared<transport::TlsCache>();
  bool stopped = false;
};

class Peers::Lane : public std::enable_shared_from_this<Lane> {
 public:
  Lane(std::shared_ptr<Shared> shared, raft::RaftId member, PeerAddress place, Method method)
      : shared_(std::move(shared)),
        member_(member),
        place_(std::move(place)),
        method_(method),
        wake_(shared_->loop) {}

  void start() { async::spawn(shared_->loop, run(), shared_from_this()); }

  void add(std::string message) {
    // Raft repeats a chunk that isn't acknowledged soon, and sends one more for each reply. Only the
    // newest is needed. If all were queued, a slow peer would get ever more copies of each.
    if (method_ == Method::snapshot) clear();
    if (queue_.size() >= kQueueMessagesMax || queued_ + message.size() > kQueueBytesMax) return;
    queued_ += message.size();
    queue_.push_back(std::move(message));
    wake_.notify();
  }
  void probe() {
    probing_ = true;
    pausing_ = false;
    wake_.notify();
  }
  void hurry() {
    if (!pausing_) return;
    pausing_ = false;
    wake_.notify();
  }
  // Sends the next batch over a new connection. The old one closes when its last call has ended.
  void redial() {
    client_.reset();
    asking_ = false;
    wake_.notify();
  }
  void stop() {
    stopped_ = true;
    wake_.notify();
    if (client_) client_->close("this manager is closing the connection");
  }
  milliseconds slack() const { return timeouts_.of(place_.address).slack(base::mono_time()); }
  bool reachable() const {
    return answered_ && base::mono_now() - *answered_ <= kReachableFor + slack();
  }

 private:
  asio::awaitable<void> run();
  asio::awaitable<Status> dial();
  asio::awaitable<Status> deliver();
  asio::awaitable<void> ask(std::shared_ptr<transport::RpcClient> client, std::string batch);
  bool may_deliver() const {
    return (!queue_.empty() || probing_) && (!asking_ || unacked_bytes_ < kUnansweredBytesMax);
  }
  std::string take_batch();
  void clear() {
    queue_.clear();
    queued_ = 0;
  }
  void note(Status outcome);
  void note_generation(const std::string& answer);
  bool over() const { return stopped_ || shared_->stopped; }

  std::shared_ptr<Shared> shared_;
  raft::RaftId member_;
  PeerAddress place_;
  Method method_;
  async::Signal wake_;
  std::deque<std::string> queue_;
  size_t queued_ = 0;
  std::shared_ptr<transport::RpcClient> client_;
  transport::SharedTimeouts timeouts_;
  std::chrono::nanoseconds asked_at_{};               // time of the last ack request
  size_t unacked_bytes_ = 0;                          // sent since that request
  bool asking_ = false;                               // an ack is outstanding
  std::optional<Error> lost_;                         // why the connection is unusable
  std::optional<std::chrono::nanoseconds> answered_;  // last batch's ack time; empty if none
  Backoff pause_{kPauseMin, kPauseMax};
  bool probing_ = false;
  bool pausing_ = false;
  bool error_logged_ = false;
  bool stopped_ = false;
};

asio::awaitable<void> Peers::Lane::run() {
  while (!over()) {
    if (!may_deliver() && !lost_) {
      const bool may_close = method_ == Method::snapshot && client_;
      co_await wake_.changed_within(may_close ? kSnapshotIdleMax : std::chrono::hours(1));
      if (may_close && queue_.empty()) client_.reset();
      continue;
    }
    Status done;
    if (lost_) done = fail(*lost_);
    if (done && (!client_ || !client_->open())) done = co_await dial();
    if (done && !over()) done = co_await deliver();
    if (over()) break;
    if (done) continue;
    note(done);
    client_.reset();
    lost_.reset();
    asking_ = false;
    clear();
    std::uniform_int_distribution<int64_t> draw(kPauseMin.count() / 2, pause_.next().count());
    const milliseconds time(draw(shared_->random));
    const auto until = base::mono_now() + time;
    // Back off before contacting the peer again. A newly queued message also signals `wake_`, so
    // keep waiting in a loop until the time is up.
    pausing_ = true;
    while (!over() && pausing_ && base::mono_now() < until) {
      co_await wake_.changed_within(std::chrono::ceil<milliseconds>(until - base::mono_now()));
    }
    pausing_ = false;
  }
  client_.reset();
}

asio::awaitable<Status> Peers::Lane::dial() {
  auto options = transport::dial_as(shared_->options.credentials, kConnectTimeout, timeouts_);
  options.handshake_timeout_min = transport::kPatientHandshake;
  options.tls = shared_->tls;
  options.known_manager = place_.node;
  std::string address = place_.address;
  client_.reset();  // late responses on the old connection are ignored
  asking_ = false;
  SKEP_CO_TRY_ASSIGN(client_, co_await transport::RpcClient::connect(
                                  shared_->loop, std::move(address), std::move(options)));
  const auto client = client_;
  if (!place_.node || client->server()->node == place_.node) co_return Status{};
  // A snapshot may have been restored at the member's address. An empty batch asks for the generation there.
  const Result<std::string> answer = co_await client->call(Method::raft, "", kCallDeadline);
  if (answer) note_generation(*answer);
  co_return fail(ErrorKind::precondition, "at " + place_.address + " there is node " +
                                              client->server()->node.str() + ", not node " +
                                              place_.node.str());
}

// Sends the next batch of raft messages to the member. A snapshot chunk fills a whole batch and
// isn't urgent, so for a chunk this waits for the reply before anything more is sent.
asio::awaitable<Status> Peers::Lane::deliver() {
  std::string batch = take_batch();
  const auto client = client_;
  const bool due = probing_ || unacked_bytes_ >= kAskBytes ||
                   base::mono_now() - asked_at_ >= kAskPeriod || !reachable();
  probing_ = false;
  if (method_ == Method::snapshot) {
    SKEP_CO_TRY(co_await client->call(method_, std::move(batch), kCallDeadline));
    note({});
    co_return Status{};
  }
  unacked_bytes_ += batch.size();
  if (asking_ || !due) {
    client->notify(method_, std::move(batch));
    co_return Status{};
  }
  asking_ = true;
  asked_at_ = base::mono_now();
  unacked_bytes_ = 0;
  async::spawn(shared_->loop, ask(client, std::move(batch)), shared_from_this());
  co_return Status{};
}

asio::awaitable<void> Peers::Lane::ask(std::shared_ptr<transport::RpcClient> client,
                                       std::string batch) {
  const Result<std::string> answer =
      co_await client->call(method_, std::move(batch), kCallDeadline);
  if (client != client_) co_return;  // from an abandoned connection
  asking_ = false;
  if (answer) {
    note({});
    note_generation(*answer);
  } else {
    lost_ = answer.error();
  }
  wake_.notify();
}

// A peer's reply states the raft group's generation, a number that changes when the group is
// recreated (`--force-new-cluster`). Passes that number to the callback generation_seen.
void Peers::Lane::note_generation(const std::string& answer) {
  rpc::RaftReply reply;
  if (reply.ParseFromString(answer)) shared_->note_generation({reply.generation()}, place_.address);
}

// Encodes the next queued messages as a RaftRequest. SnapshotRequest has the same wire format.
std::string Peers::Lane::take_batch() {
  rpc::RaftRequest request;
  request.set_address(shared_->options.own_address);
  if (!shared_->stopped && shared_->options.known_time) {
    const auto [time, index] = shared_->options.known_time();
    request.set_time_ns(time.unix_ns);
    request.set_time_index(index.value);
  }
  const size_t most = method_ == Method::snapshot ? 1 : kQueueMessagesMax;
  size_t bytes = 0;
  for (size_t count = 0; count < most && !queue_.empty(); ++count) {
    if (count > 0 && bytes + queue_.front().size() > kBatchBytesMax) break;
    bytes += queue_.front().size();
    queued_ -= queue_.front().size();
    request.add_messages(std::move(queue_.front()));
    queue_.pop_front();
  }
  return request.SerializeAsString();
}

void Peers::Lane::note(Status outcome) {
  const bool before = reachable();
  if (outcome) {
    answered_ = base::mono_now();
    error_logged_ = false;
    pause_.reset();
  } else {
    answered_.reset();
    if (!std::exchange(error_logged_, true)) {
      base::log_warning("manager",
                        fmt::format("raft member {}: {}", member_.value, outcome.error().message));
    }
  }
  if (before != reachable() && shared_->changed) {
    asio::post(shared_->loop, [shared = shared_] {
      if (!shared->stopped && shared->changed) shared->changed();
    });
  }
}

struct Peers::Link {
  PeerAddress place;
  std::shared_ptr<Lane> messages;
  std::shared_ptr<Lane> snapshots;
  ~Link() {
    messages->stop();
    snapshots->stop();
  }
};

Peers::Peers(asio::any_io_executor loop, PeersOptions options, std::function<void()> changed)
    : shared_(std::make_shared<Shared>(std::move(loop), std::move(options), std::move(changed))) {}

Peers::~Peers() {
  stop();
}

void Peers::stop() {
  shared_->stopped = true;
  shared_->changed = nullptr;
  links_.clear();
}

void Peers::set_addresses(std::map<raft::RaftId, PeerAddress> places) {
  std::erase_if(moved_, [&](const auto& entry) {
    return !places.contains(entry.first) || places.at(entry.first) != places_.at(entry.first);
  });
  places_ = std::move(places);
  for (const auto& [member, place] : places_) learnt_.erase(member);
  std::erase_if(links_,
                [this](const auto& entry) { return place_of(entry.first) != entry.second->place; });
}

PeerAddress Peers::place_of(raft::RaftId member) const {
  PeerAddress place = places_.contains(member) ? places_.at(member) : PeerAddress();
  if (learnt_.contains(member)) place.address = learnt_.at(member);
  if (moved_.contains(member)) place.address = moved_.at(member);
  return place;
}

void Peers::learn(raft::RaftId member, const std::string& address) {
  if (const auto link = links_.find(member); link != links_.end()) link->second->messages->hurry();
  if (address.empty() || address.size() > kLearntAddressBytesMax) return;
  if (const auto row = places_.find(member); row != places_.end()) {
    const auto moved = moved_.find(member);
    if (address == (moved != moved_.end() ? moved->second : row->second.address)) return;
    moved_[member] = address;
    links_.erase(member);
    return;
  }
  if (learnt_.size() >= kLearntMax && !learnt_.contains(member)) {
    // Evict any one address. If it is a real member's, it is learnt again from its next message.
    links_.erase(learnt_.begin()->first);
    learnt_.erase(learnt_.begin());
  }
  std::string& known = learnt_[member];
  if (known == address) return;
  known = address;
  links_.erase(member);
}

void Peers::note_generation(raft::Generation generation, std::string address) {
  shared_->note_generation(generation, std::move(address));
}

Peers::Link* Peers::link_to(raft::RaftId member) {
  if (const auto link = links_.find(member); link != links_.end()) return link->second.get();
  const PeerAddress place = place_of(member);
  if (place.address.empty() || shared_->stopped) return nullptr;
  auto link = std::make_unique<Link>();
  link->place = place;
  link->messages = std::make_shared<Lane>(shared_, member, place, Method::raft);
  link->snapshots = std::make_shared<Lane>(shared_, member, place, Method::snapshot);
  link->messages->start();
  link->snapshots->start();
  return (links_[member] = std::move(link)).get();
}

void Peers::send(const raft::Message& message) {
  Link* link = link_to(message.to);
  if (link == nullptr) return;
  const bool piece = std::holds_alternative<raft::SnapshotChunk>(message.body);
  (piece ? link->snapshots : link->messages)->add(raft::encode(message));
}

void Peers::probe(raft::RaftId member) {
  if (Link* link = link_to(member)) link->messages->probe();
}

bool Peers::reachable(raft::RaftId member) const {
  const auto link = links_.find(member);
  return link != links_.end() && link->second->messages->reachable();
}

bool Peers::most_are_slow() const {
  const auto is_slow = [](const auto& link) { return link.second->messages->slack().count() > 0; };
  return 2 * std::ranges::count_if(links_, is_slow) > std::ssize(links_);
}

void Peers::set_credentials(pki::NodeCredentials credentials) {
  shared_->options.credentials = std::move(credentials);
  shared_->tls = std::make_shared<transport::TlsCache>();
  for (const auto& [member, link] : links_) {
    link->messages->redial();
    link->snapshots->redial();
  }
}

}  // namespace skep::manager
