// The operator's settings for one plugin: its path, configuration and isolation.
//
// `config` is JSON, already converted from TOML. It is validated against the plugin's schema and
// passed to its configure(), so a new driver setting never requires a daemon change.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "lib/host/helper.hpp"

namespace skep::drivers {

class LogHistory;

// In a separate process, a driver crash affects nothing else. In the daemon's process, a driver is
// as trusted as the daemon.
enum class Isolation : uint8_t { process, in_process };

struct PluginConfig {
  std::string name;                   // the operator's, for messages and folders: [a-z0-9-]+
  std::string path;                   // absolute path of the .so
  std::optional<std::string> sha256;  // 64 hex digits: any other content is refused
  std::string config = "{}";          // a JSON object
  // Where the driver runs. By default, the runtime, network and balancer drivers that come with
  // skep (`shipped`) run inside skepd, and every other driver runs in a separate process.
  std::optional<Isolation> isolation;
  bool shipped = false;        // is in the folder of skep's own plugins
  bool installed = false;      // has come from the managers, and is in skepd's data
  bool is_overridden = false;  // installed, and skepd.toml has settings for it
  // A reload goes ahead even if the driver doesn't restore objects that the running one has.
  bool is_fallback = false;
  // Load the file itself instead of an in-memory copy, so that a debugger finds its symbols.
  bool debug = false;
  host::HelperLimits limits;  // of its process
};

// The node's name and the locations that its drivers use. Each driver gets a plugins/NAME subfolder
// in both `run_dir` and `data_dir`.
struct PluginEnvironment {
  std::string run_dir;                    // absolute; emptied by a reboot
  std::string data_dir;                   // absolute; kept
  std::string node;                       // name of this node
  std::string helper;                     // path of skep-plugin-host
  int32_t log_level = SKEP_LOG_INFO;      // every plugin's initial level
  std::shared_ptr<LogHistory> history{};  // gets one plugin's lines; may be null
};

}  // namespace skep::drivers
