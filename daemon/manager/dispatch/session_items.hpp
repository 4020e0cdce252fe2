// Encodes the items of a node's session stream: its own row, the managers, the roots to trust.
//
// The managers and the roots are sent only when they have changed; the Session records what the node
// was told. No I/O: the dispatcher sends the items.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/manager/consensus/roster.hpp"
#include "daemon/manager/dispatch/session.hpp"

namespace skep::rpc {
class SessionItem;
}

namespace skep::manager {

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

  // The session's next item. With more sessions, renewals are spread over a longer time.
  std::string next(Session& session, size_t session_count);
  // The only item that a follower sends: it points `node` to the leader.
  std::string redirect(model::NodeId node) const;

 private:
  void add_managers(rpc::SessionItem* item, model::NodeId node) const;
  void add_trust(rpc::SessionItem* item, Session& session, size_t session_count);

  const Queue& queue_;
  const Roster& roster_;
  LocalNode local_;
  // The wanted root and its issuer. Parsing it for each session would cost as much as a handshake.
  std::string parsed_root_;
  Result<model::Issuer> issuer_;
};

}  // namespace skep::manager
