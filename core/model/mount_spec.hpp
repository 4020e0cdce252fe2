// A container's mounts, as the user specified them. The members follow Docker's API.
//
// A mount refers to its volume by name. If the node already has that volume, the options for
// creating it are ignored. mounts.hpp validates these values.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/ids.hpp"

namespace skep::model {

enum class MountType : uint8_t { bind, volume, tmpfs, cluster };

// How to create the volume if it doesn't exist yet.
struct VolumeDriverConfig {
  std::string name;  // "local", a driver's id or its configured name; empty: local
  std::map<std::string, std::string> options;
  bool operator==(const VolumeDriverConfig&) const = default;
};

struct VolumeOptions {
  bool no_copy = false;  // leave a new volume empty, whatever the image has at the target
  std::map<std::string, std::string> labels;
  std::optional<VolumeDriverConfig> driver;
  std::string subpath{};  // the file or folder in the volume that is mounted; empty: all of it
  bool operator==(const VolumeOptions&) const = default;
};

struct BindOptions {
  std::string propagation;               // "[r]private", "[r]shared" or "[r]slave"; empty: rprivate
  bool non_recursive = false;            // leave out the mounts below the source
  bool create_mountpoint = false;        // a missing source is made, as a folder
  bool read_only_non_recursive = false;  // read_only doesn't extend to the mounts below
  bool read_only_force_recursive = false;  // read_only must extend to them, as it does by default
  bool operator==(const BindOptions&) const = default;
};

struct TmpfsOptions {
  int64_t size_bytes = 0;              // 0: no limit
  uint32_t mode = 0;                   // of its root; 0: 1777
  std::vector<std::string> options{};  // "exec" or "noexec"; the last counts; none: noexec
  bool operator==(const TmpfsOptions&) const = default;
};

// A host directory, a volume or a tmpfs, mounted at `target` in the container.
struct Mount {
  MountType type = MountType::volume;
  // bind: a path; volume: its name, or empty if anonymous; cluster: a name or "group:NAME"
  std::string source;
  std::string target;  // absolute
  bool read_only = false;
  std::string consistency;          // kept for round trips; means nothing on Linux
  std::optional<BindOptions> bind;  // these three are set only for their own mount type
  std::optional<VolumeOptions> volume;
  std::optional<TmpfsOptions> tmpfs;
  bool operator==(const Mount&) const = default;

  bool is_volume() const { return type == MountType::volume || type == MountType::cluster; }
};

using VolumeId = Id<struct VolumeTag>;

// The cluster volume that the scheduler chose for one of a task's mounts.
struct TaskVolume {
  VolumeId id;
  std::string name;
  uint32_t mount = 0;  // its index in the spec
  bool operator==(const TaskVolume&) const = default;
};

// Which volumes a node can no longer use after the driver has fenced the node, that is, cut off its
// access to the storage. The numeric values are persisted.
enum class VolumeFence : uint32_t {
  none,    // the driver can't fence
  volume,  // that one volume
  node,    // all volumes of the storage
};

// One of a node's volume drivers that can have cluster volumes.
struct ClusterDriver {
  std::string name;            // in the node's configuration
  std::string id{};            // the plugin's id; users may give it in place of the name
  std::string storage_node{};  // the storage's name for the node; empty: its id
  bool single_node = false;    // each of its volumes is for one node at a time
  VolumeFence fence = VolumeFence::none;
  bool managers_only = false;  // only managers may be the controller of its volumes
  bool attaches = false;       // only its attach, never its stage, gives a node a volume
  bool is_waiting = false;     // it can't work yet, and doesn't know `storage_node` or `topology`
  std::map<std::string, std::string> topology{};  // the node's location, such as its zone
  bool operator==(const ClusterDriver&) const = default;
};

}  // namespace skep::model
