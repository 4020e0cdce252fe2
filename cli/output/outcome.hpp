// Reports a command's result: one line on stderr, and the exit code for the error's kind.
//
// CLI11 runs a command as a void callback and accepts an exit code only through its RuntimeError.
// Only this file throws it, and only grammar.cpp catches it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"

namespace skep::cli {

// Returns on success. On error, prints "Error: " and the message, and throws CLI::RuntimeError with
// the kind's exit code. Call it last in a command's callback.
void finish(const Status& status);

// Ends the command with this exit code and prints nothing (exec passes on what its child returned).
void finish_with_code(int exit_code);

}  // namespace skep::cli
