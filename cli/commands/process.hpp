// What the commands that run a process in a container share: its options, and the copying between its
// standard streams and ours. run.cpp defines it. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/connection.hpp"
#include "cli/client/daemon.hpp"
#include "cli/commands/option_table.hpp"

namespace skep::cli {

struct ProcessOptions {
  void declare(const Command& command);  // the user, the working directory and the environment
  void declare_as_docker(const Command& command);  // also -i, -t, --detach and --privileged
  // The request fields that run and exec share. `arguments`: the container or image, then the
  // command.
  Result<Json> body(const Strings& arguments) const;
  Status check_terminal() const;  // fails if the options need a terminal and stdin isn't a terminal

  bool interactive = false;
  bool tty = false;
  bool detach = false;
  bool privileged = false;
  Strings env;
  Strings env_files;
  OptionTable table;
};

// Copies stdio until the daemon closes the connection, and restores our terminal on return. Returns
// whether the user pressed the detach keys. `object` is the API path, "/exec/ID" or
// "/containers/ID", to which our terminal's size is sent. If `object` is a container without a
// terminal, the signals that we receive are forwarded to the container.
Result<bool> copy_streams(const Daemon& daemon, const ProcessOptions& options,
                          const std::string& object, Connection& connection);
// Reads the exit code from the response to a container's /wait. Errors: unavailable.
Result<int> awaited_exit(HttpCall& wait);

}  // namespace skep::cli
