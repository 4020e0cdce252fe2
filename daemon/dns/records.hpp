// What the agent tells the resolver: the names of each network, and the tasks that may ask.
//
// Plain values, shared by skepd and skep-dns. A zone holds the names of one overlay network.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/address.hpp"

namespace skep::dns {

// One address and the names that lead to it. Several records may share a name.
struct Record {
  std::string key;  // unique in its zone: the id of a service or of a task
  model::Ipv4 address;
  std::vector<std::string> names;  // in any case; the first one answers reverse lookups
  std::string stack;               // of its service; may be empty
};

// A change of one network's names.
struct ZoneChange {
  std::string zone;   // the network's id
  std::string name;   // the network's name: "web.NAME" is `web` on this network only
  bool full = false;  // records that aren't in `upsert` go
  std::vector<Record> upsert;
  std::vector<std::string> remove;  // keys
};

// A task that asks.
struct Client {
  std::string task;
  std::string netns;                   // path of its network namespace
  std::vector<std::string> zones;      // it sees these and no others, searched in this order
  std::string stack;                   // of records with one name, those of this stack win
  std::vector<std::string> upstreams;  // IPs that get all other questions; none: the machine's
};

}  // namespace skep::dns
