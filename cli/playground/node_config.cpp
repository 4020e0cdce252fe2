// Writes a playground node's configuration for containerd, skepd and the rclone volume plugin.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/node_config.hpp"

#include <fmt/core.h>

#include "cli/playground/process.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;

std::string quoted(const fs::path& path) {
  return "\"" + path.string() + "\"";
}

// Two folders, as on a real machine: containerd 2 treats a list differently from one.
std::string certs_folders(const Node& node) {
  return quoted(fs::path(node.certs_dir().string() + ":" + (node.dir / "docker-certs.d").string()));
}

// Disables containerd's unused snapshotters (probing them takes most of its startup time), tracing,
// and `opt`, which would create /opt/containerd on the host.
std::string containerd_toml(const Node& node) {
  constexpr const char* kText = R"(version = 2
root = "{0}/containerd"
state = "/run/containerd"
disabled_plugins = [
  "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs",
  "io.containerd.internal.v1.opt",
  "io.containerd.tracing.processor.v1.otlp", "io.containerd.internal.v1.tracing"]
[grpc]
  address = {1}
[plugins."io.containerd.grpc.v1.cri".registry]
  config_path = {2}
[plugins."io.containerd.grpc.v1.cri".cni]
  conf_dir = "{0}/cni"
)";
  return fmt::format(kText, node.dir.string(), quoted(node.containerd_socket()),
                     certs_folders(node));
}

std::string hosts_toml(const Layout& layout) {
  const std::string registry = "http://" + layout.registry_address();
  return "server = \"" + registry + "\"\n[host.\"" + registry +
         "\"]\n  capabilities = [\"pull\", \"resolve\"]\n";
}

// Returns the path of an installed plugin: libNAME.so if that exists, otherwise NAME.so.
fs::path plugin_file(const Layout& layout, const std::string& name) {
  const fs::path with_lib = layout.plugin_dir() / ("lib" + name + ".so");
  std::error_code error;
  return fs::exists(with_lib, error) ? with_lib : layout.plugin_dir() / (name + ".so");
}

std::string skepd_toml(const Layout& layout, const Node& node) {
  constexpr const char* kText = R"(data_dir = {}
run_dir = {}
hostname = "{}"
balancers = []
[api]
socket = {}
group = "root"
[log]
level = "info"
[plugins.runtime-containerd]
path = {}
[plugins.runtime-containerd.config]
address = {}
registry_config_path = {}
[plugins.net-bridge]
path = {}
[plugins.net-bridge.config]
subnet = "172.30.0.0/16"
bridge = "skep0"
[plugins.net-vxlan]
path = {}
[plugins.net-cni]
path = {}
[plugins.net-cni.config]
config_dir = {}
[plugins.volume-btrfs]
path = {}
[plugins.volume-local]
path = {}
)";
  const auto plugin = [&](const char* name) { return quoted(plugin_file(layout, name)); };
  return fmt::format(kText, quoted(node.dir / "data"), quoted(node.run_dir()), node.name,
                     quoted(node.api_socket()), plugin("runtime-containerd"),
                     quoted(node.containerd_socket()), certs_folders(node), plugin("net-bridge"),
                     plugin("net-vxlan"), plugin("net-cni"), quoted(node.dir / "net-cni"),
                     plugin("volume-btrfs"), plugin("volume-local"));
}

std::string rbd_toml(const Layout& layout) {
  return "[plugins.rbd]\npath = " + quoted(plugin_file(layout, "volume-rbd")) +
         "\n[plugins.rbd.config]\nclient = \"fuse\"\nuser = \"skep\"\nconf = " +
         quoted(layout.ceph_config()) + "\n";
}

}  // namespace

Status write_node_config(const Layout& layout, const Node& node) {
  const fs::path mirror = node.certs_dir() / "docker.io";
  for (const fs::path& folder :
       {node.dir, node.run_dir(), node.dir / "data", node.dir / "cni", mirror}) {
    SKEP_TRY(make_folders(folder));
  }
  // Only root may reach the control socket and the Engine API socket in the node's folder.
  std::error_code error;
  fs::permissions(node.dir, fs::perms::owner_all, error);
  if (error) return fail(ErrorKind::internal, node.dir.string() + ": " + error.message());
  SKEP_TRY(write_file(node.containerd_config(), containerd_toml(node)));
  SKEP_TRY(write_file(mirror / "hosts.toml", hosts_toml(layout)));
  if (fs::exists(node.skepd_config(), error)) return {};  // the user may have changed it
  std::string config = skepd_toml(layout, node);
  if (layout.settings.ceph) config += rbd_toml(layout);
  if (layout.settings.shared_volumes)
    config = "shared_volume_drivers = [\"rexray\"]\n" + config + shared_volumes_toml(layout);
  return write_file(node.skepd_config(), config);
}

Status check_shared_volumes() {
  return require_tools({.option = "--shared-volumes",
                        .packages = "rclone and fuse3",
                        .programs = {"rclone", "fusermount3"},
                        .devices = {"/dev/fuse"}});
}

// rclone 1.60 hangs at startup if its saved state has a volume that was mounted. So start it with
// --forget-state. skep's volume driver volume-rexray then creates the volumes in rclone again.
std::vector<std::string> rclone_command(const Node& node) {
  return {"rclone",
          "serve",
          "docker",
          "--forget-state",
          "--config=/dev/null",
          std::string("--socket-addr=") + kRcloneSocket,
          "--base-dir=" + (node.rclone_dir() / "mounts").string(),
          "--cache-dir=" + (node.rclone_dir() / "cache").string()};
}

// Overrides rclone's defaults, with which a file can't be appended to, only root can read it, and
// other nodes see a change only after five minutes.
std::string shared_volumes_toml(const Layout& layout) {
  return "# In the playground, rclone serves this driver.\n"
         "[volume_drivers.rexray.options]\n"
         "remote = \"" +
         layout.store_dir().string() +
         "/{volume}\"\n"
         "allow-other = \"true\"\n"
         "vfs-cache-mode = \"writes\"\n"
         "vfs-write-back = \"0s\"\n"
         "dir-cache-time = \"0s\"\n"
         "attr-timeout = \"0s\"\n";
}

}  // namespace skep::cli::playground
