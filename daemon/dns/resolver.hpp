// The node's resolver at 127.0.0.11, as the agent sees it.
//
// The resolver is a process of its own, skep-dns, so that lookups go on while skepd restarts. This
// class remembers what it was told, starts the process when the first task needs it, finds it again
// after a restart of skepd, and tells a new process everything. What the process knows from an
// earlier skepd stays in force until it is replaced or drop_unknown() is called. The process ends
// when it has no task left to serve. All calls: on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <memory>
#include <string>

#include "core/model/result.hpp"
#include "daemon/dns/records.hpp"

namespace skep::dns {

class Resolver {
 public:
  virtual ~Resolver() = default;

  // Never wait. Changes take effect in order, each as a whole.
  virtual void change(ZoneChange change) = 0;
  virtual void remove_zone(const std::string& zone) = 0;
  // Returns when the client's questions are answered, with all earlier changes in force.
  // Idempotent. Errors: unavailable when the process can't be reached; else the system's reason.
  virtual boost::asio::awaitable<Status> attach(Client client) = 0;
  // Closes the task's sockets, which hold its namespace. Never waits; an unknown task is fine.
  virtual void detach(const std::string& task) = 0;
  // Removes the zones and clients of an earlier skepd that this object wasn't told of.
  virtual void drop_unknown() = 0;
  // One sentence for each difference in the process's names and in its tasks' sockets and rules.
  // Errors: unavailable when the process doesn't answer, or isn't taken over yet after a start.
  virtual boost::asio::awaitable<Result<std::vector<std::string>>> check() = 0;
  // Tells the process everything again, which corrects those differences. Never waits.
  virtual void repair() = 0;
};

struct ResolverOptions {
  std::string program;  // path of skep-dns
  std::string run_dir;  // where its control socket is
};

// Destroying the result leaves the process running.
std::unique_ptr<Resolver> make_resolver(boost::asio::any_io_executor loop, ResolverOptions options);

}  // namespace skep::dns
