// The node's resolver at 127.0.0.11, as the agent sees it.
//
// The resolver is a separate process, skep-dns, so that lookups keep working while skepd restarts.
// This class keeps a copy of the state, starts the process when the first task needs it, reconnects
// after skepd restarts, and replays the state to a new process. State from an earlier skepd stays
// in effect until it is replaced or drop_unknown() is called. The process exits when it has no
// tasks left. All calls run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <memory>
#include <string>

#include "core/base/result.hpp"
#include "daemon/dns/records.hpp"

namespace skep::dns {

class Resolver {
 public:
  virtual ~Resolver() = default;

  // These never wait. Changes take effect atomically and in order.
  virtual void change(ZoneChange change) = 0;
  virtual void remove_zone(const std::string& zone) = 0;
  // Returns once the client's queries are being served, with all earlier changes in effect.
  // Idempotent. Errors: unavailable if the process can't be reached; otherwise the system's reason.
  virtual boost::asio::awaitable<Status> attach(Client client) = 0;
  // Closes the task's sockets, which keep its namespace alive. Never waits; an unknown task is
  // fine.
  virtual void detach(const std::string& task) = 0;
  // Removes an earlier skepd's zones and clients that this object doesn't know.
  virtual void drop_unknown() = 0;
  // One message for each discrepancy in the process's names and in its tasks' sockets and rules.
  // Errors: unavailable if the process doesn't answer or hasn't been adopted since startup.
  virtual boost::asio::awaitable<Result<std::vector<std::string>>> check() = 0;
  // Resends the full state, which corrects those discrepancies. Never waits.
  virtual void repair() = 0;
};

struct ResolverOptions {
  std::string program;  // path of skep-dns
  std::string run_dir;  // where its control socket is
};

// Destroying the result leaves the process running.
std::unique_ptr<Resolver> make_resolver(boost::asio::any_io_executor loop, ResolverOptions options);

}  // namespace skep::dns
