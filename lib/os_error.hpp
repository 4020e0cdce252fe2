// Converts the failure of a system call into the project's Error, so that SKEP_TRY accepts an
// os::Result. For the daemon and the command line: drivers may not include it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "sdk/os/error.hpp"

namespace skep {

// Converts a system call's error into an ErrorKind::internal error with the same message.
inline tl::unexpected<Error> fail(const os::Error& error) {
  return fail(ErrorKind::internal, error.message());
}

// An internal error whose message is `what`, a colon, and the text of the errno `number`.
inline tl::unexpected<Error> fail_errno(const std::string& what, int number = errno) {
  return fail(os::Error{number, what});
}

// Converts an os::Result into a skep::Result. An error gets this `kind`.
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
