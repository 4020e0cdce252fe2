// The grammar of `skep import`.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

namespace skep::cli {

void add_import_commands(Command, const Session&) {}

}  // namespace skep::cli
