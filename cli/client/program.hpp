// Runs another program for the user, such as `docker build`. There is no deadline: Ctrl-C ends both.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/result.hpp"

namespace skep::cli {

// Looks the first word up in PATH, gives it `input`, and waits. Its standard output goes to the
// descriptor `output`. Returns its wait status, which is 0 for success. Errors: precondition.
Result<int> run_program(const std::vector<std::string>& words, const std::string& input,
                        int output);

}  // namespace skep::cli
