// How the functions of sdk/os report a failed system call.
//
// Drivers use these functions too, and don't know the core's Error. So a failure is a value of
// errno with the action that failed. A driver throws it with must(); a program converts it with
// fail.hpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cerrno>
#include <string>
#include <string_view>
#include <system_error>
#include <tl/expected.hpp>

namespace skep::os {

struct Error {
  int number = 0;      // of errno
  std::string action;  // "can't read /etc/hosts"

  // "Permission denied"
  std::string reason() const { return std::generic_category().message(number); }
  // "can't read /etc/hosts: Permission denied"
  std::string message() const { return action + ": " + reason(); }
};

template <class T = void>
using Result = tl::expected<T, Error>;

// The error "can't VERB OBJECT".
inline tl::unexpected<Error> cant(const char* verb, std::string_view object, int number = errno) {
  return tl::unexpected(Error{number, std::string("can't ") + verb + " " + std::string(object)});
}

// Returns the value, or throws std::system_error, which the SDK turns into a driver's status code.
template <class T>
T must(Result<T> result) {
  if (!result)
    throw std::system_error(result.error().number, std::generic_category(), result.error().action);
  if constexpr (!std::is_void_v<T>) return std::move(*result);
}

}  // namespace skep::os
