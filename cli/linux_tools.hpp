// The commands that work only on Linux: the playground, and the tools for authors of drivers.
//
// linux_tools.cpp has them. A build of the client alone takes no_linux_tools.cpp, whose commands only say so.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"

namespace skep::cli {

// Adds `playground`, and `new`, `run` and `test` below the group `plugins`. Returns their examples, which are static,
// for Grammar::add_examples().
std::string_view add_linux_tools(Grammar& grammar, const Command& plugins);

// Reads the driver at `path` without running it, and passes its report to `show`, for programs and for a person. Returns
// the exit code, which is 1 if the file has problems. Blocks.
using ShowReport = std::function<Status(const Json& document, const std::string& text)>;
Result<int> inspect_plugin_file(const std::string& path, const ShowReport& show);

}  // namespace skep::cli
