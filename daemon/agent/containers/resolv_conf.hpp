// The content of a task's /etc/resolv.conf: the node's settings, each list replaced by the spec's.
//
// A task on an overlay asks the node's resolver at 127.0.0.11. Any other task asks the node's name
// servers itself, unless it can reach none of them: it has no IPv6, and its loopback is its own.
// Then it gets the resolver too, which forwards from the node's namespace. A task on the host
// network can reach them all.
//
// The rules: docs/networks.md#names
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::agent {

struct NodeResolver {
  std::string file;         // the text of /etc/resolv.conf
  std::string behind_stub;  // the text of the file that lists systemd-resolved's own servers
  bool has_own = true;      // this node can answer at 127.0.0.11
};

// Reads both files; one that is missing counts as empty.
NodeResolver read_node_resolver(bool has_own);

struct ResolvConf {
  std::string text;
  bool uses_resolver = false;  // it names 127.0.0.11
};

// Combines the node's resolver settings with the task's. Pure.
ResolvConf task_resolv_conf(const model::TaskSpec& task, const NodeResolver& node);

}  // namespace skep::agent
