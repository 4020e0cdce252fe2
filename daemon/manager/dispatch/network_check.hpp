// `skep net check` at the managers: the leader asks the nodes, any other manager asks the leader.
//
// Managers never dial a worker, so the request goes out on the node's session stream and the answer
// comes back as a status call. Requests are numbered within a session, and an answer satisfies all
// requests up to its number. Nothing is written to the log.
//
// A node whose view contradicts the store loses its session: the next one begins with full states.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/manager/dispatch/dispatcher.hpp"
#include "daemon/manager/writes/leader_client.hpp"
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

  // Returns a report for each of these nodes, including unresponsive ones, within 15 s. Errors:
  // unavailable if the leader is unreachable.
  asio::awaitable<Result<netcheck::Reports>> check_networks(netcheck::NodeChoice nodes);
  // Runs a check for another manager; returns a ForwardReply. Errors: unavailable on a follower.
  asio::awaitable<Result<std::string>> forwarded_check(const rpc::NetworkCheck& check);

 private:
  asio::awaitable<Result<netcheck::Reports>> ask_nodes(netcheck::NodeChoice nodes);
  // The digests of the store as it is at the call. Errors: unavailable if the manager has stopped.
  asio::awaitable<Result<netcheck::ViewDigests>> store_digests();

  const Queue& queue_;
  const Dispatcher& dispatcher_;
  LeaderClient& leader_;
  Alive alive_;
  async::BlockingWork digest_work_;  // a digest covers every task, which is too much for the loop
};

}  // namespace skep::manager
