// The grammar of `skep stack`.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

namespace skep::cli {

void add_stack_commands(Command, const Session&) {}

}  // namespace skep::cli
