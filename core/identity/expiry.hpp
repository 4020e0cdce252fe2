// Decides whether a node whose certificate has expired gets a new one.
//
// A cluster that was switched off for months must recover by itself, but an old copy of a node's
// key must stay worthless. So the node must have no live session, and must hold the key of its
// latest certificate. That certificate may have been lost in transit, so the previous key is
// accepted too, until the node reports that it has stored the new one. More than a year after the
// expiry, an administrator must also approve.
//
// Requires: the TLS handshake has verified the certificate's root, and the node has a row.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::identity {

// Whether a later certificate has replaced the one with this key and expiry. A replaced certificate
// counts as expired, and is never renewed. False if `node` records no key. Also false if the
// certificate expires later than any that `node` records: the row is then out of date, as it may
// come from a snapshot or a lagging log.
bool is_replaced(const model::Node& node, const std::string& key_digest,
                 model::WallTime expires_at);

// What the leader knows of a node that asks to renew an expired certificate. That certificate must
// be the latest one issued to the node; see is_replaced().
struct ExpiredCaller {
  std::string key_digest;
  model::Nanoseconds expired_for{};
  bool node_has_session = false;
};

// Checks that the node may renew its expired certificate. Returns the row to store, without the
// administrator's approval label, which is valid only once. Errors: unauthenticated, with advice on
// how to recover; unavailable while the node has a session.
Result<model::Node> readmit(model::Node node, const ExpiredCaller& caller);

// Returns advice for the administrator about a node whose certificate expired `expired_for` ago.
// The text is a clause, for use inside a longer message.
std::string expiry_advice(const model::Node& node, model::Nanoseconds expired_for);

}  // namespace skep::identity
