// What a node reports about itself to the managers: its platform, resources, drivers and problems.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/address.hpp"
#include "core/model/data_use.hpp"
#include "core/model/feature_level.hpp"
#include "core/model/mount_spec.hpp"
#include "core/model/plugins.hpp"
#include "core/model/ports.hpp"
#include "core/model/spec_parts.hpp"

namespace skep::model {

// A custom resource, such as GPUs, that an administrator declared for a node
// (generic_resources.hpp).
struct GenericResource {
  std::string kind;    // "gpu"
  int64_t count = 0;   // 1 if it has a name
  std::string name{};  // of this one unit; empty: the units are only counted
  bool operator==(const GenericResource&) const = default;
};

struct Resources {
  int64_t nano_cpus = 0;  // 1e9 is one CPU; 0: no reservation or no limit
  int64_t memory_bytes = 0;
  int64_t pids = 0;                        // limits only
  std::vector<GenericResource> generic{};  // nodes and reservations only
  bool operator==(const Resources&) const = default;
};

struct Platform {
  std::string architecture;  // "x86_64", "aarch64"
  std::string os;            // "linux"
  bool operator==(const Platform&) const = default;
};

struct EnginePlugin {
  std::string type;  // "Network", "Balancer", "Volume", "Log"
  std::string name;
  bool operator==(const EnginePlugin&) const = default;
};

// Whether a node's tunnelled packets reach other nodes, according to its probes
// (docs/internals/networks.md#probes).
//
// A node has two tunnels: an unencrypted one, for overlays and published ports, and an encrypted
// one. It reports only on itself, so a node that lies can't get another node marked as cut off. The
// numbers are stored in rows: append only.
enum class TunnelState : uint32_t {
  unprobed,  // the node answers no probes, so its silence means nothing
  probed,
  cut_off,  // the node reaches the managers, but no node through this tunnel
};

// What a node reports about itself.
struct NodeDescription {
  std::string hostname;
  Platform platform;
  Resources resources;
  std::string engine_version;
  Labels engine_labels;
  std::vector<EnginePlugin> plugins;  // usable plugins only
  std::string error;                  // a problem that needs attention; empty: none
  // The node can't start tasks at the moment, and `error` says why. Running tasks continue.
  bool takes_no_tasks = false;
  FeatureLevel feature_level = FeatureLevel::base;  // highest level its skepd can read
  std::vector<Cidr> routes;  // the machine's, sorted, without the default: new subnets avoid them
  // The published ports that a process or standalone container occupies on this node; sorted.
  std::vector<Port> ports_in_use;
  Ipv4 data_path{};          // the data path address that the node requests; none: the default
  std::string public_key{};  // for encrypted networks; empty: it can't encrypt at the moment
  TunnelState clear_tunnel{}, encrypted_tunnel{};
  std::vector<ClusterDriver> cluster_drivers{};  // healthy or not
  bool low_on_disk = false;  // the node gets only the tasks that no other node can take
  // The ports of the node's standalone containers, sorted. Tasks with host-mode ports avoid them.
  std::vector<Port> standalone_ports{};
  // The plugin-provided volumes that the node's standalone containers have mounted, sorted. While
  // mounted, they can't become cluster volumes, because another node could then take the disk from
  // the container.
  std::vector<std::string> standalone_volumes{};
  // The machine is shutting down or, if the node is down, has shut down. Its tasks are evicted as
  // in a drain, but are marked as interrupted, so they don't count as failed
  // (docs/reference/semantics.md#shutdown). skepd clears this flag when it next starts.
  bool shutting_down = false;
  // Changes when the machine boots, but not when only skepd restarts. It tells the leader of a power
  // cut that no manager was there to notice. It is the time of skepd's first start after the
  // boot, in Unix nanoseconds by the node's clock. 0: unknown.
  uint64_t boot_id = 0;
  // A secret that lasts until the machine reboots. A locked manager shows it in place of its
  // certificate to keep its lease (requests::node_locked()). The API never shows it.
  std::string presence_token{};
  // The disk with skep's data has long stopped answering (core/dispatcher/dead_disk.hpp).
  bool disk_is_dead = false;
  // The names and ids of the volume drivers whose volumes are the same on all nodes. Only a
  // manager is believed.
  std::vector<std::string> shared_drivers{};
  std::vector<DriverReport> drivers{};
  std::vector<PluginOutcome> plugin_outcomes{};
  std::string start_error{};  // what will go wrong when skepd next starts; empty: nothing known
  // A balancer has rules in this node's kernel, and doesn't work. They still lead to the tasks of that time.
  bool has_frozen_rules = false;
  // The last volumes that a person has removed here, oldest first. A name leaves when it is in use again.
  std::vector<RemovedVolume> removed_volumes{};
  bool operator==(const NodeDescription&) const = default;
};

}  // namespace skep::model
