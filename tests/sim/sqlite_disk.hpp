// Runs the daemon's real log store under the simulated managers, on a faulty in-memory disk.
//
// The journal is only a model. This is SqliteLogStore on a FaultyDisk, which is both a SQLite VFS
// and a file system. A crash while writing a batch or snapshot can hit any disk operation, and
// unflushed data is lost per sector.
//
// It is slow and not fully deterministic, because SQLite and key generation use their own random
// numbers. So a failing seed may not reproduce. Bit rot isn't simulated here; the store's own tests
// flip every bit.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "tests/sim/disk.hpp"

namespace skep::sim {

std::unique_ptr<Disk> make_sqlite_disk(uint64_t seed);

}  // namespace skep::sim
