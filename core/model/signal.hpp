// Linux signal names as users write them for a container's stop signal: "SIGTERM", "term", "15",
// "SIGRTMIN+3".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

namespace skep::model {

// Whether a container can be sent that signal.
bool is_signal(std::string_view text);

}  // namespace skep::model
