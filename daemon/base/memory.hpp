// Sets up skepd's allocator, and keeps skepd small when it has nothing to do.
//
// The allocator is jemalloc: with a million rows on the heap, glibc's took a third of a leader's time
// (docs/decisions/0077). It returns freed memory only in the course of later allocations. So a node
// that once started fifty tasks would hold that peak for long.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>

namespace skep::base {

// Returns free memory to the kernel whenever the process has become quiet. Never completes. That
// takes longer the more was freed, which is why it doesn't happen while the process is busy.
boost::asio::awaitable<void> trim_memory_when_quiet();

}  // namespace skep::base
