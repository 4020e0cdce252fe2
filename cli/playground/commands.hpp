// `skep playground ...`: a whole cluster on one machine, for the demo, tests and driver authors.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace CLI {
class App;
}

namespace skep::cli {

// Registers the `playground` commands, and the hidden command that runs as a node's init process.
void add_playground_commands(CLI::App& app);

}  // namespace skep::cli
