// Runs the Pacer on the daemon's loop, and carries its items to the nodes' streams.
//
// The dispatcher is the only owner. Turns and streams hold weak pointers, since they may outlive it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/steady_timer.hpp>
#include <memory>

#include "daemon/manager/dispatch/pacer.hpp"
#include "daemon/manager/dispatch/session.hpp"
#include "daemon/transport/call.hpp"

namespace skep::manager {

class AssignmentStreams : public std::enable_shared_from_this<AssignmentStreams> {
 public:
  // Begins to read the rows. `view` must outlive the result, and follow() must get all its changes.
  static std::shared_ptr<AssignmentStreams> start(boost::asio::io_context& loop,
                                                  const store::View& view);

  void follow(const store::Applied& applied) { pacer_.follow(applied.changes); }
  // Sends items until the stream ends. Errors: precondition if the session has ended.
  boost::asio::awaitable<Status> serve(std::shared_ptr<Session> session, TopicDigests held,
                                       transport::ItemSink& sink);

 private:
  AssignmentStreams(boost::asio::io_context& loop, const store::View& view)
      : pacer_(view, [this] { wake(); }), pause_(loop) {}
  void wake();
  void turn();

  Pacer pacer_;
  boost::asio::steady_timer pause_;
  bool posted_ = false;  // a turn
};

}  // namespace skep::manager
