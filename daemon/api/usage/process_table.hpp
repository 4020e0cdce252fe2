// The table of `docker top`: the output of the node's `ps`, filtered to a container's processes.
//
// It runs `ps` instead of reading /proc, because the user chooses ps's options, and because reading
// a process's command line can hang forever if a file server is down. [any-thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"

namespace skep::api {

struct ProcessTable {
  std::vector<std::string> titles;
  std::vector<std::vector<std::string>> rows;  // the last column has the rest of its line
};

// Parses the output of ps, and keeps the rows of `pids`. Pure. Errors: invalid, if there is no
// column PID.
Result<ProcessTable> select_processes(const std::string& ps_output, const std::set<int64_t>& pids);

// Runs ps for these processes. `arguments` are split at spaces. Blocks for 10 s at most. Errors:
// those of select_processes(); internal if ps can't be started; deadline; too_large.
Result<ProcessTable> list_processes(const std::string& arguments, const std::set<int64_t>& pids);

}  // namespace skep::api
