// rclone's prerequisites and configuration.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/shared_volumes.hpp"

#include "cli/playground/process.hpp"

namespace skep::cli::playground {

Status check_shared_volumes() {
  return require_tools({.option = "--shared-volumes",
                        .packages = "rclone and fuse3",
                        .programs = {"rclone", "fusermount3"},
                        .devices = {"/dev/fuse"}});
}

// rclone 1.60 hangs at startup when it restores a volume that was mounted. So we start it without
// its state, and volume-rexray recreates the volumes.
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

// With rclone's defaults a file can't be appended to, only root can read it, and other nodes see a
// change after five minutes.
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
