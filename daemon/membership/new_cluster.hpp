// Generates the initial state for `swarm init`: ids, the root CA, join tokens and the first rows.
// Nothing is written, so a request that fails here leaves no trace.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/manager/control.hpp"
#include "daemon/transport/pki.hpp"

namespace skep::membership {

struct NewCluster {
  model::Cluster cluster;  // without an unlock key
  model::Node node;        // its first manager, without a description
  model::NetworkId ingress;
  transport::NodeCredentials credentials;  // of `node`
};

// `advertise_address` is host:port. Errors: invalid, for the request's network settings.
Result<NewCluster> make_cluster(manager::InitRequest request, const std::string& advertise_address);

}  // namespace skep::membership
