// Prepares the changes that `swarm update`, `swarm ca` and `swarm unlock-key` make to the cluster's
// secrets.
//
// The core modules use no randomness, so keys, certificates and tokens are generated here from the
// current cluster row and passed to requests::update_cluster. That verifies that nothing has
// changed since, so a follower can prepare a change for the leader to apply.
//
// Callable from any thread. Takes a few milliseconds.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/requests/requests.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/pki/pki.hpp"

namespace skep::manager {

// Makes a key and an authority certificate, with which a manager proves that it has the root CA's
// key. The result trusts the same root certificates as `node`. Errors: invalid if `node` doesn't
// trust the root in `cluster`.
Result<pki::NodeCredentials> authority_credentials(const model::Cluster& cluster,
                                                   const pki::NodeCredentials& node);

// Generates the secrets that a cluster update asks for. Changing spec.force_rotate or supplying a
// root certificate rotates the root. Errors: invalid if the supplied root is bad or has no key.
Result<requests::TrustChange> prepare_trust_change(const model::Cluster& cluster,
                                                   const model::ClusterSpec& spec,
                                                   const TokenRotation& rotate,
                                                   model::WallTime now);

}  // namespace skep::manager
