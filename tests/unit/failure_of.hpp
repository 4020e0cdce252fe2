// Takes the error out of a Result that a test expects to have failed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <catch2/catch.hpp>

#include "core/base/result.hpp"

namespace skep {

// Fails the test if `result` is a success.
template <class T>
Error failure_of(const Result<T>& result) {
  REQUIRE_FALSE(result.has_value());
  return result.error();
}

}  // namespace skep
