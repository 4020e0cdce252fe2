// `skep plugin run`: a console from which a user or a script calls one driver's operations.
//
// The driver runs in a helper process or in this one. The console starts it as skepd would: it
// loads it and calls `configure`, `restore_done` and `probe`. After the `restart` command, it also
// calls `restore` for each object (such as a volume) that the driver has created. Violations of the
// driver contract are printed with the response; `skep plugin test` is the full check. A script's
// lines are echoed, so its output reads like an interactive session.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>

#include "core/base/result.hpp"

namespace skep::cli {

struct ConsoleOptions {
  std::string file;          // the plugin
  std::string config;        // a JSON object; empty: the defaults of its schema
  std::string keep;          // folder for its data and known objects; empty: a temporary one
  std::string host_program;  // skep-plugin-host
  std::optional<int64_t> deadline_ms;  // per call, from its start; absent: the operation's default
  bool in_process = false;
  // Lets a network driver work in this process's current network namespace. By default, the process
  // moves permanently to a new one.
  bool this_network = false;
  bool watch = false;            // restart the driver when its file has changed
  int32_t log_level = 1;         // SKEP_LOG_*
  int64_t stream_for_ms = 1000;  // how long a script listens to a stream
  bool color = false;            // `out` is a terminal
  bool interactive = false;      // `input` is a terminal: prompts, no echo, failures not fatal
};

// Runs the console until the input ends. Returns the exit code: 1 if a script line had an
// unexpected result, or the driver's process died other than by the `kill` command. Errors: the
// plugin can't be loaded at all. Requires: no other thread is running yet.
Result<int> run_console(const ConsoleOptions& options, int input, std::FILE* out);

}  // namespace skep::cli
