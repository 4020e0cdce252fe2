// The connection over which a non-leader manager forwards requests to the leader.
//
// There is one connection at a time, dialled on demand and again when the leader changes.
// Concurrent callers share a dial. A partitioned leader can't signal that its connections are dead,
// and TCP takes seconds to notice. So LeaderClient calls abandon() when it learns of a new leader,
// and every waiting call fails immediately with an unknown outcome.
//
// Held by a shared pointer, which every call retains. Runs on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>
#include <string>

#include "daemon/transport/rpc_client.hpp"

namespace skep::manager {

namespace asio = boost::asio;

class Forwarder : public std::enable_shared_from_this<Forwarder> {
 public:
  Forwarder(asio::any_io_executor loop, pki::NodeCredentials credentials)
      : loop_(std::move(loop)), credentials_(std::move(credentials)) {}

  // Calls the manager at `address`. Errors: that manager's; unavailable if nothing was sent;
  // unknown_outcome if the response was lost.
  asio::awaitable<Result<std::string>> call(std::string address, transport::Method method,
                                            std::string payload,
                                            std::chrono::milliseconds deadline);
  // Fails all waiting calls, including those waiting for a dial. The next call redials.
  void abandon(const std::string& why);
  // Sets the credentials for the next connection. The current connection is kept, so that abandon()
  // can still fail the calls that wait on it.
  void set_credentials(pki::NodeCredentials credentials);
  void stop() { abandon("this manager is stopping"); }

 private:
  // One connection attempt and its result. It is ignored once a newer attempt has replaced it.
  struct Dial;

  std::shared_ptr<Dial> dial_to(const std::string& address);
  asio::awaitable<void> run(std::shared_ptr<Dial> dial);

  asio::any_io_executor loop_;
  pki::NodeCredentials credentials_;
  transport::SharedTimeouts timeouts_;
  std::shared_ptr<Dial> dial_;  // the latest, or null if none
};

}  // namespace skep::manager
