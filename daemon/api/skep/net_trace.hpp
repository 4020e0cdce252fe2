// `skep net trace`: describes a connection's path step by step. No I/O.
//
// The path is derived from the store by the code that feeds the nodes, and names
// are looked up by the resolver's own table. So a trace says what should happen; add_findings()
// adds where the nodes on the path differ from that, and what their probes of each other find. A
// trace can't tell whether a process listens at the destination.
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
    arrives,    // at a task
    leaves,     // the connection leaves the cluster's networks
    fails,      // the last step says why
    uncertain,  // it should arrive or leave, but a node on the way has drift or wasn't checked
  };

  std::vector<std::string> steps;
  Outcome outcome = Outcome::fails;
  netcheck::NodeChoice nodes;      // on the way
  std::set<std::string> networks;  // on the way, by name
  // The node at which the connection enters a network, and the nodes of the tasks that it may lead
  // to.
  model::NodeId entry{};
  std::set<model::NodeId> exits{};
  bool encrypted = false;  // whether the entered network is encrypted
};

// Errors: not_found for an unknown FROM; invalid for an ambiguous one, and for a malformed TO.
Result<Trace> trace_connection(const store::View& store, TraceRequest request);

// Adds the findings that concern the trace's nodes and networks.
void add_findings(Trace& trace, const netcheck::Reports& reports);

}  // namespace skep::api
