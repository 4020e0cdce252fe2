// The cluster's unlock key, and the update of its spec, which the `swarm` commands share.
//
// The unlock key is printed to standard output on request and read from standard input. It is never
// an argument, which other users of the machine could see.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"

namespace skep::cli {

void add_swarm_lock(const Command& group, const Daemon& daemon);  // unlock, unlock-key

// Replaces the spec of the inspected `swarm`, and has the managers rotate at most one credential.
enum class Rotate : uint8_t { nothing, worker_token, manager_token, unlock_key };
Status update_swarm(const Daemon& daemon, const Json& swarm, const Json& spec,
                    Rotate rotated = Rotate::nothing);

// The instructions printed with the key.
std::string unlock_instructions(const std::string& key);

// Asks the daemon for the key and prints the instructions; nothing if there is no lock.
Status print_unlock_instructions(const Daemon& daemon);

// Reads and trims the first line of `file`. On a terminal, it prompts and disables echo.
Result<std::string> read_unlock_key(int file);

}  // namespace skep::cli
