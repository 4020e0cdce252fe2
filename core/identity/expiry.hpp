// Decides whether a node whose certificate has expired gets a new one.
//
// A cluster that was switched off for months must return by itself, but an old copy of a node's
// key must stay worthless. So the node must have no live session, and must prove the last key that
// was issued to it. An answer can be lost, so the key before counts too, until the node reports
// that it has stored the new one. A year after the expiry, an administrator must also approve.
//
// The handshake has checked the root, and the caller has found the node's row.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::identity {

// Whether a later certificate has replaced the one with this key and expiry. A replaced certificate
// then counts as expired, and is never renewed. A certificate that expires after all that the row
// knows is newer than the row, which may come from a snapshot or a lagging log. A row without a key
// accepts any certificate.
bool is_replaced(const model::Node& node, const std::string& key_digest,
                 model::WallTime expires_at);

// What the leader knows of a caller with an expired certificate that isn't replaced.
struct ExpiredCaller {
  std::string key_digest;
  model::Nanoseconds expired_for{};
  bool node_has_session = false;
};

// Returns the node's row as it is to be stored with the renewal, which uses up an approval.
// Errors: unauthenticated, with the way out; unavailable while the node has a session.
Result<model::Node> readmit(model::Node node, const ExpiredCaller& caller);

// What an administrator can do about a node whose certificate expired this long ago, as one clause.
std::string expiry_advice(const model::Node& node, model::Nanoseconds expired_for);

}  // namespace skep::identity
