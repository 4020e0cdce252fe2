// Shared by the `skep swarm` commands: updates the cluster's spec, and handles the unlock key,
// which a restarted manager needs if --autolock is on.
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

// update_swarm() replaces the cluster's spec, and has the managers rotate the credential that
// `rotated` names. `swarm` is the response to GET /swarm.
enum class Rotate : uint8_t { nothing, worker_token, manager_token, unlock_key };
Status update_swarm(const Daemon& daemon, const Json& swarm, const Json& spec,
                    Rotate rotated = Rotate::nothing);

// Returns the text that shows the unlock key `key` and tells the user how to use it.
std::string unlock_instructions(const std::string& key);

// Fetches the unlock key and prints it with instructions. Prints nothing if autolock is off.
Status print_unlock_instructions(const Daemon& daemon);

// Reads and trims the first line of `file`. On a terminal, it prompts and disables echo.
Result<std::string> read_unlock_key(int file);

}  // namespace skep::cli
