// How the functions of sdk/os report a failed system call.
//
// Drivers use these functions too, and can't depend on skep::Error. So os::Error is just an errno
// and the action that failed. A driver throws it with must(); the daemon and the command line
// convert it to skep::Error with fail.hpp.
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

  // The text of the errno, such as "Permission denied".
  std::string reason() const { return std::generic_category().message(number); }
  // The whole message, such as "can't read /etc/hosts: Permission denied".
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
