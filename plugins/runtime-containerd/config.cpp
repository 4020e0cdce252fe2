// Parses the driver's configuration. The program skep-log is expected next to the driver's .so,
// unless "log_program" overrides that. The plugin host supplies that directory as "plugin_dir",
// because it may have loaded the library from a copy elsewhere.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/config.hpp"

#include <unistd.h>

#include <cstdlib>
#include <system_error>

namespace skep::containerd {

namespace fs = std::filesystem;

const char* const kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "address": {"type": "string", "default": "/run/containerd/containerd.sock",
      "description": "absolute path of containerd's socket"},
    "snapshotter": {"type": "string", "default": "overlayfs", "description": "as in 'ctr plugins ls'"},
    "runtime": {"type": "string", "default": "io.containerd.runc.v2", "description": "the shim"},
    "oci_runtime": {"type": "string", "default": "auto",
      "description": "runc, crun, or auto: crun if this node has one that works, otherwise runc"},
    "registry_config_path": {"type": "string",
      "description": "containerd's registry.config_path, if that is containerd 2 and not its default"},
    "init_program": {"type": "string", "default": "/usr/bin/tini-static",
      "description": "absolute path of a static program that runs as PID 1 of containers with init"},
    "log_program": {"type": "string",
      "description": "absolute path of skep-log, when it is not in the driver's folder"}
  }
})";

namespace {

constexpr size_t kSocketPathMax = 107;  // bytes that fit into sockaddr_un

fs::path log_program_in(const fs::path& folder) {
  const fs::path beside = folder / "skep-log";
  return access(beside.c_str(), X_OK) == 0 ? beside : fs::path();
}

// The link by which the installer of skep's release archive has chosen a program. Empty if there is none.
fs::path chosen_program(const fs::path& plugin_dir, const char* name) {
  const fs::path link = plugin_dir.parent_path() / "programs" / name;
  return link.is_absolute() && access(link.c_str(), X_OK) == 0 ? link : fs::path();
}

// The default configuration. If the installer of skep's release archive has chosen a containerd or
// a tini (init program), the configuration uses those.
Config defaults_for(const fs::path& plugin_dir) {
  Config config;
  if (const char* state = std::getenv("SKEP_CONTAINERD_STATE")) {
    config.state = state;
    config.address = config.state / "containerd.sock";
  }
  const fs::path tini = chosen_program(plugin_dir, "tini-static");
  if (!tini.empty()) config.init_program = tini;
  return config;
}

}  // namespace

Config Config::parse(const sdk::json& request) {
  const auto invalid = [](const std::string& text) { return sdk::Failure(SKEP_E_INVALID, text); };
  Config config = defaults_for(request.value("plugin_dir", std::string()));
  std::string log_program;
  std::string oci_runtime = "auto";
  const sdk::json section = request.value("config", sdk::json());
  if (!section.is_object()) throw invalid("config: missing or not an object");
  for (const auto& [name, value] : section.items()) {
    std::string* target = name == "address"                ? &config.address
                          : name == "snapshotter"          ? &config.snapshotter
                          : name == "runtime"              ? &config.runtime
                          : name == "oci_runtime"          ? &oci_runtime
                          : name == "init_program"         ? &config.init_program
                          : name == "log_program"          ? &log_program
                          : name == "registry_config_path" ? &config.registry_config_path
                                                           : nullptr;
    if (target == nullptr) throw invalid("config." + name + ": unknown field");
    if (!value.is_string() || value.get_ref<const std::string&>().empty()) {
      throw invalid("config." + name + ": must be a non-empty string");
    }
    *target = value.get<std::string>();
  }
  if (config.address.starts_with("unix://")) config.address.erase(0, 7);
  if (fs::path(config.address).parent_path() != config.state) config.state = Config().state;
  if (!config.address.starts_with('/')) throw invalid("config.address: not an absolute path");
  if (config.address.size() > kSocketPathMax) {
    throw invalid("config.address: longer than the 107 bytes a socket's path may have");
  }
  if (!config.init_program.starts_with('/'))
    throw invalid("config.init_program: not an absolute path");
  config.copy_program = fs::path(request.value("plugin_dir", std::string())) / "skep-archive";
  config.node = request.value("node", std::string());
  if (config.node.empty()) throw invalid("node: missing");
  config.data_dir = request.value("data_dir", std::string());
  if (!config.data_dir.is_absolute()) throw invalid("data_dir: not an absolute path");
  config.log_program = log_program.empty()
                           ? log_program_in(request.value("plugin_dir", std::string()))
                           : fs::path(log_program);
  if (!log_program.empty() && access(log_program.c_str(), X_OK) != 0) {
    throw invalid("config.log_program: " + log_program + " can't be executed");
  }
  config.oci_runtime = choose_oci_runtime(oci_runtime, config.runtime, probe_crun());
  // The installer's choice of runc must also hold for a containerd that has the machine's PATH.
  const fs::path runc = chosen_program(request.value("plugin_dir", std::string()), "runc");
  if (config.oci_runtime.name == "runc") config.oci_runtime.program = runc;
  return config;
}

}  // namespace skep::containerd
