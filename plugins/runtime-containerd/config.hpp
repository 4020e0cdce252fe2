// The settings from configure(): containerd's address, the namespace and snapshotter to use, and
// this node's name. Unknown fields are rejected, so that a typo can't silently select a default.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <string>

#include "runtime-containerd/oci_runtime.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// The JSON Schema of configure's "config" field.
extern const char* const kConfigSchema;

struct Config {
  std::string address = "/run/containerd/containerd.sock";
  std::filesystem::path state = "/run/containerd";  // containerd's setting of that name
  std::string space = "k8s.io";  // containerd's namespace; CRI pulls only into k8s.io
  std::string snapshotter = "overlayfs";
  std::string runtime = kRuncShim;
  OciRuntime oci_runtime;
  std::filesystem::path log_program;   // skep-log; empty when it was not found
  std::filesystem::path copy_program;  // skep-archive
  std::string init_program = "/usr/bin/tini-static";
  std::string registry_config_path;  // containerd's config_path; empty: ask containerd
  std::filesystem::path data_dir;
  std::string node;

  // Parses the request of configure(). Throws Failure(SKEP_E_INVALID), naming the bad field.
  // Blocks while it probes crun.
  static Config parse(const sdk::json& request);
  bool operator==(const Config&) const = default;
};

}  // namespace skep::containerd
