// Ends a driver's helper process when it uses too much memory.
//
// It isn't an rlimit, because the programs that the driver starts would inherit one, and many can't
// run under it. Their memory doesn't count here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

namespace skep::host {

// Starts a thread that exits the process with kExitOverMemory once it has more than `bytes_max` of
// anonymous and shared memory, resident or swapped out. Returns false if the watch can't start.
bool watch_memory(int64_t bytes_max);

}  // namespace skep::host
