// Parses an input line of `skep plugin run`: a driver operation with its request, or a command.
//
//     publish {"volume": "a", "holder": "c1", "holders": []}
//     volume.publish {...}          qualified, for when another interface has a publish too
//     runtime.exec.create {...}     an optional interface is named in full
//     ! remove {"volume": "a"}      "!" expects a failure, for scripts that show an error
//
// An unqualified name is looked up in the driver's own interfaces, then in the common skep.base/1.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/base/result.hpp"
#include "lib/host/catalog.hpp"

namespace skep::cli {

struct ConsoleCall {
  const host::Operation* operation = nullptr;
  std::string request;  // a JSON document; "{}" when none was given
  bool has_to_fail = false;
};

struct ConsoleCommand {
  std::string word;  // help, ops, log, kill, restart, metrics, quit
  std::string argument;
};

struct Nothing {};  // an empty line or a comment

using ConsoleLine = std::variant<Nothing, ConsoleCommand, ConsoleCall>;

// Parses a line typed at the console. `interfaces` are the plugin's interface ids. Errors: invalid,
// for an unknown command (suggesting the closest one) or a request that is not a JSON object.
Result<ConsoleLine> parse_console_line(std::string_view line,
                                       const std::vector<std::string>& interfaces);

// The operation's name with its interface: "volume.publish", "base.probe", "runtime.exec.create".
std::string full_name(const host::Operation& operation);

// Lists the operations of `interfaces`. Those of skep.base/1, which all drivers share, come last.
std::vector<const host::Operation*> operations_of(const std::vector<std::string>& interfaces);

}  // namespace skep::cli
