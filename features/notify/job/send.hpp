// One request to a receiver, with libcurl. It blocks for 15 s at most, follows no redirect, and reads
// only the start of the answer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"

namespace skep::notify {

// `job` is the JSON {"URL", "Headers", "Body", "From", "To"}. With "To" it is a mail; without "Body" it is a
// GET, and otherwise a POST. Errors: unavailable, with a reason that has no part of the URL.
Status send(const std::string& job);

}  // namespace skep::notify
