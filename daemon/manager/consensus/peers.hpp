// Sends raft messages to the other managers, connecting to each on demand.
//
// Each peer has two *lanes*, or send queues with their own connections: one for raft messages and
// one for snapshot chunks, so a snapshot never delays a heartbeat. A lane sends one batch at a
// time, and messages that arrive meanwhile form the next. A full or broken lane drops messages:
// raft resends what matters, and nothing else may pile up for an unresponsive peer.
//
// This is the only place that tracks members' reachability. Runs on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/raft/types.hpp"
#include "daemon/pki/pki.hpp"

namespace skep::manager {

namespace asio = boost::asio;

struct PeersOptions {
  pki::NodeCredentials credentials;
  std::string own_address;  // host:port, sent with every batch
  uint64_t seed = 0;        // for the backoff jitter
  // Called asynchronously with the generation in each peer's response, and that peer's address. The
  // generation changes when the raft group is recreated, as by `--force-new-cluster`.
  std::function<void(raft::Generation, const std::string&)> generation_seen;
  // Returns the time on the clock that all managers share, and the raft log index up to which that
  // time includes clock corrections (Queue::known_time()). Both are sent with every batch of raft
  // messages.
  std::function<std::pair<model::WallTime, raft::Index>()> known_time;
};

// The node and address behind a raft id, as far as known.
struct PeerAddress {
  model::NodeId node;   // none: any authenticated manager of the cluster
  std::string address;  // host:port
  bool operator==(const PeerAddress&) const = default;
};

class Peers {
 public:
  // `changed` is called asynchronously when a member becomes reachable or unreachable.
  Peers(asio::any_io_executor loop, PeersOptions options, std::function<void()> changed);
  ~Peers();
  Peers(const Peers&) = delete;
  Peers& operator=(const Peers&) = delete;

  // Sets all members and their addresses, as recorded in the store's node rows. If a member's
  // recorded address has changed, it replaces any address that learn() took from the member's
  // messages.
  void set_addresses(std::map<raft::RaftId, PeerAddress> places);
  // Records the address that `member` gave for itself in a raft message. When a member has moved,
  // we can't wait for the store to have its new address: committing that address may need an
  // acknowledgement from the same member. If the member was unreachable, it is redialled at once.
  // Requires: if the store says which node the member is, the message came from that node.
  void learn(raft::RaftId member, const std::string& address);
  // Passes a generation that the manager at `address` has announced to PeersOptions::generation_seen.
  void note_generation(raft::Generation generation, std::string address);

  // Sends on a best-effort basis. Drops the message if the member has no address.
  void send(const raft::Message& message);
  // Contacts the member even if raft has no message for it, so that reachable() learns whether it
  // responds. This skips the pause after a failed attempt, so the caller sets the pace.
  void probe(raft::RaftId member);
  // Whether the member acknowledged its last batch, at most a few seconds ago.
  bool reachable(raft::RaftId member) const;
  // Whether more than half of the members that were contacted have answered late within the last
  // minute. A single one may only have been paused.
  bool most_are_slow() const;

  // Replaces this manager's TLS credentials, and makes all connections to peers redial with them.
  void set_credentials(pki::NodeCredentials credentials);
  void stop();

 private:
  class Lane;
  struct Shared;
  struct Link;

  PeerAddress place_of(raft::RaftId member) const;
  Link* link_to(raft::RaftId member);

  std::shared_ptr<Shared> shared_;
  std::map<raft::RaftId, PeerAddress> places_;  // from the rows
  std::map<raft::RaftId, std::string> learnt_;  // addresses of members without a row
  std::map<raft::RaftId, std::string> moved_;   // addresses that differ from the row
  std::map<raft::RaftId, std::unique_ptr<Link>> links_;
};

}  // namespace skep::manager
