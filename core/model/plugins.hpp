// Drivers that are installed for the whole cluster, and what nodes report about all their drivers.
//
// The managers store *releases*. Each node gets one *order* for each installed plugin, tries its release, and
// answers with an *outcome* in its description. features/plugins moves a new release from node to node.
//
// The choice of the cluster's balancer travels the same way, as a plugin without a file (kBalancerChoice).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/time.hpp"
#include "core/model/stored_image.hpp"

namespace skep::model {

// Stored as numbers, like the other enums here, so only append.
enum class DriverKind : uint32_t { other, runtime, network, balancer, volume };

// The name of the InstalledPlugin whose releases choose a balancer. No driver can have it.
inline constexpr const char* kBalancerChoice = "balancer";

// One version of a plugin, with its settings.
struct PluginRelease {
  uint64_t revision = 0;  // random, and new in each rollout; 0: there is no release
  std::string version{};  // from the file's ELF note; for kBalancerChoice, the balancer's name
  // The digest of a stored image. For each architecture, its one layer is the driver's file.
  std::string image{};
  std::string settings{};  // a JSON object; secret
  Nanoseconds monitor{};   // how long it must stay healthy on a node
  bool operator==(const PluginRelease&) const = default;

  explicit operator bool() const { return revision != 0; }
  // Whether a node would run the same code with the same settings.
  bool runs_like(const PluginRelease& other) const {
    return version == other.version && image == other.image && settings == other.settings;
  }
};

struct InstalledPlugin {
  std::string name{};  // the id in its ELF note
  DriverKind kind = DriverKind::other;
  PluginRelease current{};               // of the last complete rollout
  std::vector<PluginRelease> earlier{};  // for rollbacks, oldest first
  PluginRelease next{};                  // of a rollout that is under way, or has stopped
  // The node that is trying `next`. Nodes take turns in the order of their ids.
  NodeId turn{};
  WallTime turn_since{};
  std::string failure{};          // why the rollout has stopped at `turn`; empty: it hasn't
  std::vector<NodeId> skipped{};  // their failure doesn't stop it
  // The node of `turn` may have passed its trial before the failure, so it is ordered back to `current`.
  bool goes_back = false;
  bool is_rollback = false;  // `next` is the last of `earlier`
  bool operator==(const InstalledPlugin&) const = default;
};

// An administrator's request about an installed plugin.
struct PluginChange {
  enum class Action : uint32_t {
    install,    // rolls out `release`
    resume,     // begins the unfinished rollout again
    roll_back,  // undoes the unfinished rollout, or else the last one
    remove,
  };
  Action action = Action::install;
  std::string name{};
  DriverKind kind = DriverKind::other;  // for `install`
  PluginRelease release{};              // the other actions use only its revision
  std::vector<NodeId> skipped{};
  bool force =
      false;  // remove it although it has volumes, or choose a balancer with a private tunnel
  bool operator==(const PluginChange&) const = default;
};

// What a node is to run of one installed plugin.
struct PluginOrder {
  std::string name{};
  DriverKind kind = DriverKind::other;
  PluginRelease release{};  // may be none if `keeps` is set
  StoredImage image{};      // of `release`
  bool keeps = false;  // a rollout hasn't reached the node, which keeps any release that it runs
  bool operator==(const PluginOrder&) const = default;
};

// A node's answer to an order.
struct PluginOutcome {
  enum class State : uint32_t {
    loaded,
    failed,    // it has gone back to what it ran before
    declined,  // its skepd.toml says otherwise
  };
  std::string name{};
  uint64_t revision = 0;  // of the order's release; 0: there is no order for this name
  State state = State::loaded;
  std::string reason{};  // unless loaded
  bool operator==(const PluginOutcome&) const = default;
};

// One of a node's drivers, wherever it has come from. It has nothing that changes often.
struct DriverReport {
  enum class Source : uint32_t { shipped, node, cluster };  // `node`: named in its skepd.toml
  enum class Health : uint32_t {
    ready,
    not_ready,  // it is starting, or waits for something
    failing,    // it was refused, keeps dying, or says that it is broken
  };
  std::string name{};
  std::string version{};  // empty if its file was refused
  DriverKind kind = DriverKind::other;
  Source source = Source::shipped;
  Health health = Health::ready;
  std::string reason{};  // unless ready
  // It is the chosen balancer, or is installed and has volumes or networks on the node.
  bool in_use = false;
  bool private_tunnel = false;  // a balancer without the capability `common_tunnel`
  bool operator==(const DriverReport&) const = default;
};

}  // namespace skep::model
