// Converts the failure of a system call into the project's Error, so that SKEP_TRY accepts an
// os::Result. For the daemon and the command line: drivers may not include it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "sdk/os/error.hpp"

namespace skep {

// An internal error with the same message.
inline tl::unexpected<Error> fail(const os::Error& error) {
  return fail(ErrorKind::internal, error.message());
}

// The internal error "WHAT: the text of `number`".
inline tl::unexpected<Error> fail_errno(const std::string& what, int number = errno) {
  return fail(os::Error{number, what});
}

// Converts `result`, and gives its error this `kind`.
template <class T>
Result<T> or_error(ErrorKind kind, os::Result<T> result) {
  if (!result) return fail(kind, result.error().message());
  if constexpr (std::is_void_v<T>) {
    return {};
  } else {
    return std::move(*result);
  }
}

}  // namespace skep
