// The data that the agent sends the resolver: each network's names, and the tasks that may query
// them.
//
// Plain values, shared by skepd and skep-dns. A zone holds the names of one overlay network.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/address.hpp"

namespace skep::dns {

// An address and the names that resolve to it. Several records may share a name.
struct Record {
  std::string key;  // unique in its zone: the id of a service or of a task
  model::Ipv4 address;
  std::vector<std::string> names;  // case-insensitive; reverse lookups return the first
  std::string stack;               // of its service; may be empty
  bool idle = false;  // no task serves at the address, so other records of a name come first
  // Names that belong to the cluster even while no record has an address for them.
  std::vector<std::string> reserved = {};
  // The entry of `names` that is only a container's host name. Other records of that name come
  // first.
  std::string hostname = {};
  // The record is for a standalone container on an overlay. Its node chose the names, so all other
  // records come first.
  bool is_standalone = false;
};

// A change of one network's names.
struct ZoneChange {
  std::string zone;   // the network's id
  std::string name;   // the network's name: "web.NAME" is `web` on this network only
  bool full = false;  // removes records not in `upsert`
  std::vector<Record> upsert;
  std::vector<std::string> remove;  // keys
  // The next change continues this one. A full change removes nothing before its last part.
  bool more = false;
};

// A task that sends queries.
struct Client {
  std::string task;
  std::string netns;                   // path of its network namespace, in RUN_DIR/netns
  std::vector<std::string> zones;      // it sees these and no others, searched in this order
  std::string stack;                   // on a name clash, this stack's records win
  std::vector<std::string> upstreams;  // IPs for all other queries; empty: the machine's
  bool confined = false;               // the machine's servers are never asked for it
  std::map<std::string, std::string> links = {};  // its own aliases, each with the name it means
};

}  // namespace skep::dns
