// One node's open session, as its manager sees it.
//
// A session has a random id, which the node sends with every call. A new session makes the old
// one's calls fail, so a restarted daemon and its predecessor can't both report. A session has two
// streams, each with a signal here: the node's row and its assignments.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/model/ids.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::manager {

struct Session {
  Session(boost::asio::io_context& loop, model::NodeId node_id, std::string session_id)
      : node(node_id),
        id(std::move(session_id)),
        row_signal(loop.get_executor()),
        task_signal(loop.get_executor()) {}

  void node_changed() {
    row_dirty = true;
    row_signal.notify();
  }
  void managers_changed() {
    managers_dirty = true;
    node_changed();
  }
  void end(std::string why) {
    ended = std::move(why);
    wake();
  }
  void wake() {
    row_signal.notify();
    task_signal.notify();
  }

  model::NodeId node;
  std::string id;
  bool first_item = true;
  bool has_lease = false;  // false: the node's lease is still the one from before this session
  bool row_dirty = false;
  std::string sent_roots;  // the trusted roots and wanted issuer last sent to the node
  std::string told_wanted;
  bool managers_dirty = true;        // the node's manager list is out of date
  std::optional<std::string> ended;  // the reason, once the session has ended
  async::Signal row_signal;
  async::Signal task_signal;
  std::weak_ptr<int> row_stream;           // expires when the node no longer reads its row's stream
  std::vector<std::string> tunnel_orders;  // serialised, for the row stream's next item
};

}  // namespace skep::manager
