// The data that the agent sends to the node's DNS server: each network's DNS records, and the tasks
// that may query them.
//
// Plain values, shared by skepd and skep-dns. A zone holds the records of one overlay network.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/address.hpp"

namespace skep::dns {

// Every name also resolves below this domain, and no other name does. A task's resolv.conf has it
// before the node's search domains, which could otherwise capture a service's name.
inline constexpr std::string_view kOwnDomain = "skep.internal";

// An address and the names that resolve to it. Several records may share a name.
struct Record {
  std::string key;  // unique in its zone: the id of a service or of a task
  model::Ipv4 address;
  std::vector<std::string> names;  // case-insensitive; reverse lookups return the first
  std::string stack;               // of its service; may be empty
  bool idle = false;  // no task serves at the address, so other records of a name come first
  // Names that this record reserves for the cluster, without giving them its address. An address
  // query for such a name is never forwarded to an external DNS server, even if no other record has
  // an address for it.
  std::vector<std::string> reserved = {};
  // Which entry of `names`, if any, is merely a container's host name. A lookup of that name
  // prefers other records.
  std::string hostname = {};
  // The record is for a standalone container on an overlay. Its names come from its node, not from
  // the managers, so a lookup prefers any other record of the same name.
  bool is_standalone = false;
};

// An update of one network's DNS records.
struct ZoneChange {
  std::string zone;   // the network's id
  std::string name;   // the network's name: "web.NAME" is `web` on this network only
  bool full = false;  // removes records not in `upsert`
  std::vector<Record> upsert;
  std::vector<std::string> remove;  // keys
  // A large change is sent in several parts, and this is set in all but the last. If `full` is set,
  // the records that the change doesn't list are removed only when the last part arrives.
  bool more = false;
};

// A task that sends queries.
struct Client {
  std::string task;
  std::string netns;                   // path of its network namespace, in RUN_DIR/netns
  std::vector<std::string> zones;      // it sees these and no others, searched in this order
  std::string stack;                   // on a name clash, this stack's records win
  std::vector<std::string> upstreams;  // IPs for all other queries; empty: the machine's
  bool confined = false;               // its queries never go to the machine's DNS servers
  std::map<std::string, std::string> links = {};  // its own aliases, each with the name it means
};

}  // namespace skep::dns
