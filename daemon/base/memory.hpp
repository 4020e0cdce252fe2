// Keeps skepd small when it has nothing to do.
//
// glibc keeps freed memory for later, in one arena for each busy thread. So a node that once started
// fifty tasks would hold that peak for ever.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>

namespace skep::base {

// Limits the number of malloc's arenas. Call it before the first thread starts.
void limit_arenas();

// Returns free memory to the kernel whenever the process has become quiet. Never completes. That
// takes longer the more was freed, which is why it doesn't happen while the process is busy.
boost::asio::awaitable<void> trim_memory_when_quiet();

}  // namespace skep::base
