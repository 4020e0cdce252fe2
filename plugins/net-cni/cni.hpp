// Runs CNI plugins, as the CNI specification describes from version 0.3.0 on.
//
// A plugin is a program: it gets variables and JSON, and prints JSON. Its time and its output are
// limited. It dies with the driver, so it can't interfere with the call that the next driver repeats.
// All functions block, may run on any thread, and throw sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>

#include "skep/cpp/network.hpp"

namespace skep::net_cni {

using sdk::Failure;
using sdk::json;

// One interface that CNI plugins make in a container. It has all that is needed to remove it.
struct Attachment {
  std::string network;
  std::string endpoint;
  std::string netns;
  std::string interface;
  std::string address;  // with prefix
  std::string lan;      // the node's link on which the address is probed for, or empty
  bool default_route = false;
  json plugins = {};  // the configuration of each, in the order of ADD
  json result = {};   // of ADD; null until the interface is complete
};

// The CNI plugins that are installed on this node.
struct Programs {
  std::vector<std::string> folders;  // searched in this order

  // The path of the plugin `type`. Throws PRECONDITION if it isn't installed.
  std::string find(const std::string& type) const;
  // Calls ADD of all plugins within `time`, and returns the result. After a failure, call del().
  json add(const Attachment& attachment, std::chrono::seconds time) const;
  // Calls DEL of all plugins within `time`, and returns the messages of those that failed.
  std::vector<std::string> del(const Attachment& attachment, std::chrono::seconds time) const;
};

}  // namespace skep::net_cni
