// `skep net check` at the managers: the leader asks the nodes, any other manager asks the leader.
//
// Nobody dials a worker, so the question goes out on a node's session stream and the answer comes
// back as a status call. Questions are numbered within a session, and an answer serves all up to
// its number. Nothing is written to the log.
//
// A node whose view contradicts the store loses its session: the next one begins with full states.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/manager/dispatcher.hpp"
#include "daemon/manager/leader_client.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::rpc {
class NetworkCheck;
}

namespace skep::manager {

class NetworkChecker {
 public:
  // The references must stay valid until `alive` expires.
  NetworkChecker(const Queue& queue, const Dispatcher& dispatcher, LeaderClient& leader,
                 Alive alive)
      : queue_(queue), dispatcher_(dispatcher), leader_(leader), alive_(std::move(alive)) {}

  // A report for each of these nodes, also for those that don't answer, within 15 s. Errors:
  // unavailable when the leader can't be asked.
  asio::awaitable<Result<netcheck::Reports>> check_networks(netcheck::NodeChoice nodes);
  // Runs a check for another manager; gives a ForwardReply. Errors: unavailable on a follower.
  asio::awaitable<Result<std::string>> forwarded_check(const rpc::NetworkCheck& check);

 private:
  asio::awaitable<Result<netcheck::Reports>> ask_nodes(netcheck::NodeChoice nodes);

  const Queue& queue_;
  const Dispatcher& dispatcher_;
  LeaderClient& leader_;
  Alive alive_;
};

}  // namespace skep::manager
