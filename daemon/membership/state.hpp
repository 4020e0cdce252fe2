// Whether the node is in no cluster (Outside), is a manager that waits for its unlock key (Locked),
// or has joined a cluster in any role (Member). Kept in memory.
//
//  Outside --init, join, restore--> Member --leave--> Outside
//  Locked  --unlock-->              Member
//  Locked  --leave-->               Outside
//
// The credentials in pki/ determine the state at startup. Entering and leaving are flags, not
// states, because each lasts beyond its transition and they can overlap: an init still waits for
// its session as a Member, and a leave still removes tasks when the node is Outside.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/model/objects.hpp"
#include "daemon/pki/pki_store.hpp"

namespace skep::membership {

// The contents of pki/. They are sealed (the TLS key is encrypted) if the swarm is locked.
using StoredCredentials = std::variant<pki::NodeCredentials, pki::SealedCredentials>;

struct Outside {};

// A manager that needs the unlock key to open its raft log or its TLS key.
struct Locked {
  StoredCredentials credentials;
  bool unlocking = false;  // the key was accepted and the manager is starting
};

struct Member {
  pki::NodeCredentials credentials;
  std::optional<model::Node> row;  // this node's, as last sent by the managers
  bool was_connected = false;      // a session was established since joining or resuming
  std::optional<pki::NodeCredentials> next{};  // replace `credentials` once they are saved

  // The credentials to save again with other unlock keys, so that a renewal isn't overwritten.
  const pki::NodeCredentials& newest() const { return next ? *next : credentials; }
};

class State {
 public:
  // State transitions. Each clears error().
  void become_outside();
  void become_locked(StoredCredentials credentials);
  void become_member(pki::NodeCredentials credentials);

  bool outside() const { return std::holds_alternative<Outside>(current_); }
  // Each returns null unless the node is in that state. Don't keep the pointer across a co_await.
  Locked* locked() { return std::get_if<Locked>(&current_); }
  const Locked* locked() const { return std::get_if<Locked>(&current_); }
  Member* member() { return std::get_if<Member>(&current_); }
  const Member* member() const { return std::get_if<Member>(&current_); }

  // This node's credentials and identity in its cluster. Requires: member() is not null.
  const pki::NodeCredentials& credentials() const;
  // The identity in this node's certificate. Requires: the node is in a cluster (it may be locked).
  const pki::PeerIdentity& identity() const;
  bool was_connected() const { return member() && member()->was_connected; }

  // Whether an init, join or restore may begin. Errors: precondition.
  Status may_enter() const;
  bool entering() const { return entering_; }
  void begin_entering() { entering_ = true; }
  void end_entering() { entering_ = false; }

  // True from the start of `swarm leave` until the cluster's tasks are removed from this node.
  bool leaving() const { return leaving_; }
  void begin_leaving() { leaving_ = true; }
  void end_leaving() { leaving_ = false; }

  // Why the cluster rejects this node, as `info` shows it. Empty if it doesn't.
  const std::string& error() const { return error_; }
  void set_error(std::string message) { error_ = std::move(message); }
  void clear_error() { error_.clear(); }

 private:
  std::variant<Outside, Locked, Member> current_;
  std::string error_;
  bool entering_ = false;
  bool leaving_ = false;
};

}  // namespace skep::membership
