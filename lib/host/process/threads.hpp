// Starts the threads of a driver's helper process. Their stacks have a fixed size, whatever the
// stack limit of skepd is. They never exit and are never joined.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

namespace skep::host {

// Runs `body` on a new thread. Returns false if the thread can't be created.
bool start_thread(std::function<void()> body);

}  // namespace skep::host
