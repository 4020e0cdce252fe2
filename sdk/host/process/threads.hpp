// The helper's threads. They have small stacks, because 33 default-sized ones would use half of a
// driver's address space. They live as long as the process and are never joined.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

namespace skep::host {

// Returns false if the thread can't be created.
bool start_thread(std::function<void()> body);

}  // namespace skep::host
