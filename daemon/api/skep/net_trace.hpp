// `skep net trace`: describes, step by step, the path that a connection would take. No I/O.
//
// The path is computed from the store, with the same code that configures the nodes' networks and
// resolves DNS names. So a trace says what should happen. add_findings() then adds what the nodes
// on the path have observed: drift, and failed probes between them. A trace can't tell whether a
// process listens at the destination.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/store/view.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::api {

struct TraceRequest {
  std::string_view from;  // a service, a task (also as SERVICE.SLOT) or a node, tried in this order
  std::string_view to;    // HOST, HOST:PORT or a published PORT; a port may end in /tcp or /udp
};

struct Trace {
  enum class Outcome : uint8_t {
    arrives,    // the connection reaches a task
    leaves,     // the connection leaves the cluster's networks
    fails,      // the last step says why
    uncertain,  // it should arrive or leave, but a node on the way has drift or wasn't checked
  };

  std::vector<std::string> steps;
  Outcome outcome = Outcome::fails;
  netcheck::NodeChoice nodes;      // the nodes that the connection passes
  std::set<std::string> networks;  // the names of the networks that it passes
  // `entry` is the node at which the traced connection enters a network. `exits` are the nodes of
  // the tasks that the connection may reach.
  model::NodeId entry{};
  std::set<model::NodeId> exits{};
  bool encrypted = false;  // whether the entered network is encrypted
};

// Computes the path of a connection from request.from to request.to. Errors: not_found if `from` is
// unknown; invalid if it is ambiguous, or if `to` is malformed.
Result<Trace> trace_connection(const store::View& store, TraceRequest request);

// Adds to `trace` the problems in the nodes' `reports` that concern nodes and networks on its path.
void add_findings(Trace& trace, const netcheck::Reports& reports);

}  // namespace skep::api
