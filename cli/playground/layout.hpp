// The folders, sockets, addresses and names of a playground (a test cluster on one machine).
//
// They are all derived here from its settings, so `playground down` finds everything that `up`
// created. The settings are stored in DIR/playground.json; `down` deletes nothing in a folder
// without that file. Network namespace names are machine-wide, so only one playground can be up at
// a time; the file /run/skep-playground names its folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::cli::playground {

struct Settings {
  std::filesystem::path dir = "/var/lib/skep-playground";  // absolute
  std::string net = "10.77.0";                             // first three bytes of a /24
  std::string hostname_prefix = "node";
  int nodes = 3;                // 1 to kNodesMax
  bool shared_volumes = false;  // see node_config.hpp
  bool ceph = false;            // see ceph.hpp
};

// Memory limits the node count: each node's containerd and skepd take about 100 MB.
inline constexpr int kNodesMax = 50;
inline constexpr const char* kOwnerFile = "/run/skep-playground";
inline constexpr const char* kNetworkNamespace = "skep-net";
inline constexpr const char* kBridge = "skep-br0";
inline constexpr int kRegistryPort = 5000;
inline constexpr int kClusterPort = 2377;

// One node's paths and names. A plain value; the node may not exist.
struct Node {
  std::string name;     // also its hostname and the name of its port on the bridge
  std::string address;  // IPv4, without a prefix length
  std::string netns;    // as in /run/netns
  std::filesystem::path dir;

  std::filesystem::path api_socket() const { return dir / "skep.sock"; }
  std::filesystem::path containerd_socket() const { return dir / "containerd.sock"; }
  std::filesystem::path control_socket() const { return dir / "control.sock"; }
  std::filesystem::path containerd_config() const { return dir / "containerd.toml"; }
  std::filesystem::path skepd_config() const { return dir / "skepd.toml"; }
  std::filesystem::path certs_dir() const { return dir / "certs.d"; }
  std::filesystem::path run_dir() const { return dir / "run"; }
  std::filesystem::path rclone_dir() const { return dir / "rclone"; }
  std::filesystem::path log(std::string_view program) const {
    return dir / (std::string(program) + ".log");
  }
};

struct Layout {
  Settings settings;

  Node node(int number) const;  // 1-based
  std::vector<Node> nodes() const;
  // Finds a node by "2" or "node2". Errors: not_found.
  Result<Node> find(std::string_view number_or_name) const;

  std::filesystem::path state_file() const { return settings.dir / "playground.json"; }
  std::filesystem::path bin_dir() const { return settings.dir / "bin"; }
  std::filesystem::path library_dir() const { return settings.dir / "lib"; }
  // These two exist only if the playground was made from an archive. They have its programs for nodes, such as
  // containerd, and those for the playground itself.
  std::filesystem::path bundled_dir() const { return settings.dir / "programs"; }
  std::filesystem::path tools_dir() const { return library_dir() / "skep/playground"; }
  std::filesystem::path plugin_dir() const { return settings.dir / "plugins"; }
  std::filesystem::path registry_dir() const { return settings.dir / "registry"; }
  std::filesystem::path registry_config() const { return registry_dir() / "config.yml"; }
  std::filesystem::path store_dir() const { return settings.dir / "store"; }
  std::filesystem::path ceph_dir() const { return settings.dir / "ceph"; }
  std::filesystem::path ceph_config() const { return ceph_dir() / "store/ceph.conf"; }
  std::filesystem::path forward_log() const { return settings.dir / "forward.log"; }
  std::string gateway() const { return settings.net + ".1"; }
  std::string registry_address() const { return gateway() + ":" + std::to_string(kRegistryPort); }
};

// Rejects unusable settings: a relative folder, one under /run or /opt (each node has its own), a
// folder whose socket paths would exceed 107 bytes, a bad address or prefix, too many nodes.
Status check(const Settings& settings);

enum class IfMissing { refuse, create };

// Refuses a folder that another user could write to or replace, because root runs the programs in
// it. Parents may be sticky, like /var/tmp.
Status require_root_only(const std::filesystem::path& dir, IfMissing if_missing);

// Reads DIR/playground.json; `not_found` when no playground is there.
Result<Layout> load_layout(const std::filesystem::path& dir);
Status save_layout(const Layout& layout);

// Writes the file atomically, with mode 0644, by renaming the temporary file os::draft_of(path).
Status write_file(const std::filesystem::path& path, std::string_view text);
// Creates the folder and its parents, unless they exist.
Status make_folders(const std::filesystem::path& path);

}  // namespace skep::cli::playground
