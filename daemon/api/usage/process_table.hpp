// The table of `docker top`: the output of the node's `ps`, cut down to some processes.
//
// It takes another process because the user chooses ps's options, and because reading a process's
// command line can hang for ever, on a dead file server. [any thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/model/result.hpp"

namespace skep::api {

// Returns what `ps` prints, errors included. `arguments` are split at spaces. Blocks for 5 s at most.
// Errors: internal if it can't be started; deadline; too_large.
Result<std::string> run_ps(const std::string& arguments);

struct ProcessTable {
  std::vector<std::string> titles;
  std::vector<std::vector<std::string>> rows;  // the last column has the rest of its line
};

// Pure. Errors: invalid, with the first line, if that has no column PID.
Result<ProcessTable> select_processes(const std::string& ps_output, const std::set<int64_t>& pids);

}  // namespace skep::api
