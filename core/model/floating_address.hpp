// What the cluster stores about `skep address`: where each address is to lead, and how far it has got.
// features/address/README.md explains how that is used.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/address.hpp"
#include "core/base/ids.hpp"
#include "core/base/time.hpp"

namespace skep::model {

// What an administrator has asked for.
struct AddressSpec {
  enum class Kind : uint32_t {
    lan,     // a node answers ARP for `ip`
    routed,  // a provider sends `ip` to a node
    dns,     // `host` has a record for each fit node
  };
  std::string name{};
  Kind kind = Kind::lan;
  Ipv4 ip{};
  std::string host{};
  std::string provider{};  // "hetzner", or lexicon's name for one; empty: `command` does the work
  std::string image{};     // of the job, with a digest; empty for a LAN
  std::vector<std::string> command{};
  std::string keys{};                      // lines of NAME=VALUE; secret
  std::vector<std::string> constraints{};  // for the nodes
  bool operator==(const AddressSpec&) const = default;
};

struct AddressTarget {
  NodeId node{};
  std::string
      known_as{};  // to the provider: a server's name, or a record's content; on a LAN its host name
  bool operator==(const AddressTarget&) const = default;
};

// A part of the cluster's row, so only managers have it.
struct FloatingAddress {
  AddressSpec spec{};
  std::vector<AddressTarget> targets{};  // one, or several in DNS; none: no node has been fit yet
  std::vector<AddressTarget> former{};   // that may still have it on an interface, or a record
  uint64_t epoch = 0;                    // rises with each change of `targets`
  std::string cause{};                   // of that change, if the receivers are to hear of it
  bool was_held = false;    // by any node, so no other machine has it; a name has had its records
  bool is_removed = false;  // the row stays until `former` is empty

  // These are about the present epoch.
  bool is_held = false;    // its target has it on an interface
  uint32_t successes = 0;  // of its jobs; on a LAN, 1 once it is held
  ServiceId job{};         // the one that runs, or that has failed last
  bool job_runs = false;
  WallTime tried_at{};    // when the last attempt began; after its end, when it ended
  uint32_t failures = 0;  // in a row
  std::string problem{};  // of the last attempt; empty if that has succeeded

  std::vector<NodeId> unable{};  // that couldn't take it lately
  NodeId spared{};               // a node that is about to restart
  WallTime spared_until{};
  std::optional<AddressSpec> proven{};  // the settings that have worked, until those of `spec` have
  bool operator==(const FloatingAddress&) const = default;
};

// A write about an address.
struct AddressChange {
  enum class Kind : uint32_t {
    // Of an administrator. Only `put` needs more of `spec` than its name.
    put,
    remove,
    move,   // to `node`
    spare,  // all addresses leave `node` for a while
    // The answers of `node` to the order of `epoch`.
    held,
    unable,  // another node may do
    taken,   // another machine has the address
    released,
  };
  Kind kind = Kind::put;
  AddressSpec spec{};
  NodeId node{};
  uint64_t epoch = 0;
  std::string problem{};
  bool operator==(const AddressChange&) const = default;
};

}  // namespace skep::model
