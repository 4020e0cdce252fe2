// The only header that knows which library stands in for std::expected.
//
// C++20 has no std::expected; Debian's libexpected-dev has tl::expected with the same semantics.
// All other code uses skep::Result (result.hpp), so migrating to the standard type changes only
// this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <tl/expected.hpp>
