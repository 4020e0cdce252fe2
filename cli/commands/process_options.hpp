// What `skep exec` and `skep run` share: the options of a process, and the copying between it and our
// own input and output.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/client/daemon.hpp"
#include "cli/client/hijacked_connection.hpp"
#include "cli/commands/option_table.hpp"

namespace skep::cli {

struct ProcessOptions {
  void declare(const Command& command);
  // The fields that both requests have. `arguments`: the container or image, then the command.
  Result<Json> body(const Words& arguments) const;
  Status check_terminal() const;  // invalid if it needs a terminal and our input isn't one

  bool interactive = false;
  bool tty = false;
  bool detach = false;
  bool privileged = false;
  Words env;
  Words env_files;
  OptionTable table;
};

// Copies until the daemon closes the connection, and returns whether the user has pressed the detach
// keys. `object` is "/exec/ID" or "/containers/ID": it gets our terminal's size, and a container
// without a terminal gets our signals. Our terminal is restored on return.
Result<bool> copy_streams(const Daemon& daemon, const ProcessOptions& options,
                          const std::string& object, HijackedConnection& connection);

}  // namespace skep::cli
