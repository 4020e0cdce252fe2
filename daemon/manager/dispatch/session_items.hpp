// A node's session, and the messages (*items*) that the leader streams in it: the node's own row,
// the list of managers, and the root certificates to trust.
//
// The managers and the roots are sent only when they have changed; the Session records what the
// node was told. No I/O: the dispatcher sends the items.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/ids.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/manager/consensus/roster.hpp"

namespace skep::rpc {
class SessionItem;
}

namespace skep::manager {

// One node's open session, as its manager sees it.
//
// A session has a random id, which the node sends with every call. A new session makes the old
// one's calls fail, so a restarted daemon and its predecessor can't both report. A session has two
// streams, each with a signal here: the node's row and its assignments.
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
  std::optional<uint64_t> sent_plugins;  // a hash of the orders last sent to the node
  bool managers_dirty = true;            // the node's manager list is out of date
  std::optional<std::string> ended;      // the reason, once the session has ended
  async::Signal row_signal;
  async::Signal task_signal;
  std::weak_ptr<int> row_stream;           // expires when the node no longer reads its row's stream
  std::vector<std::string> tunnel_orders;  // serialised, for the row stream's next item
};

// The node that this manager runs on.
struct LocalNode {
  model::NodeId id;
  std::string advertise_address;  // host:port, as other nodes reach it
  std::string own_address;        // host:port, as this node's own agent reaches it
};

class SessionItems {
 public:
  // `queue` and `roster` must outlive this object.
  SessionItems(const Queue& queue, const Roster& roster, LocalNode local)
      : queue_(queue), roster_(roster), local_(std::move(local)) {}

  // Builds the session's next message. With a higher `session_count`, it tells the node to spread
  // its certificate renewal over a longer time.
  std::string next(Session& session, size_t session_count);
  // Builds the message that redirects `node` to the leader. It is the only session message that a
  // raft follower sends.
  std::string redirect(model::NodeId node) const;

 private:
  void add_managers(rpc::SessionItem* item, model::NodeId node) const;
  void add_trust(rpc::SessionItem* item, Session& session, size_t session_count);

  const Queue& queue_;
  const Roster& roster_;
  LocalNode local_;
  // Caches the issuer parsed from the root certificate that signs node certificates. Parsing that
  // root for each session would cost as much as a TLS handshake.
  std::string parsed_root_;
  Result<model::Issuer> issuer_;
};

}  // namespace skep::manager
