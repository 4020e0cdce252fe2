// The CPU and memory that this whole machine uses, with its tasks and everything else.
//
// CPU use is the difference between two readings. The node takes them by itself, so that no request waits for the second.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>

#include "core/base/result.hpp"

namespace skep::api {

struct Context;

// Keeps `context.shared.records.busy_nano_cpus` at the average of the last few seconds, until it is cancelled.
boost::asio::awaitable<void> record_machine_load(Context& context);

// The memory that a new program couldn't get, so without the caches that the kernel would drop. Blocks.
Result<uint64_t> read_memory_in_use();

}  // namespace skep::api
