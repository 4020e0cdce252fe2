// Error handling for all modules: failures are values, never exceptions.
//
// A Result<T> holds either a T or an Error. An Error has a kind, which determines what the caller
// does next, and a one-sentence message for the user. Callers add context with `within`, outermost
// part first: "service web: constraint 'node.rol==worker': unknown key".
//
// The kind, not the text, determines the HTTP status, the CLI's exit code and the plugin ABI code.
// All three are in one table (result.cpp), so they cannot drift apart. No code may decide by the
// words of a message: an error that must be told from others of its kind gets an ErrorReason.
//
// A broken invariant is not an Error. Use SKEP_ASSERT, which is enabled in every build and aborts
// the process. An assertion must never depend on input from a peer, a user, a plugin or a disk.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "core/base/expected.hpp"

namespace skep {

enum class ErrorKind : uint8_t {
  invalid,          // The request itself is wrong; repeating it unchanged cannot help.
  unauthenticated,  // The caller did not prove who it is.
  denied,           // The caller is known and may not do this.
  not_found,        // The named object does not exist.
  conflict,         // The object's current state forbids it: exists, in use, out of sequence.
  busy,             // In use at this moment; trying again later may work.
  precondition,     // Something else has to happen first (e.g. not a swarm manager).
  too_large,        // Over a size limit named in the message.
  exhausted,        // A bounded resource (addresses, slots, disk) is used up.
  unimplemented,    // A Docker feature not implemented yet; the message names the field.
  unavailable,      // Not now; trying again later may work.
  unknown_outcome,  // The write may or may not have happened (leadership was lost meanwhile).
  deadline,         // Timed out; the object must be read again.
  cancelled,        // The caller went away.
  internal,         // A library or the machine failed; the message says which.
  plugin_lost,      // The driver died during the call.
};

// Tells apart errors of one kind, for a caller that treats them differently. Most errors have none.
enum class ErrorReason : uint8_t {
  none,
  no_such_image,           // not_found: the node lacks the image, so a pull may help
  not_a_manager,           // precondition: the node is a worker, or in no cluster
  volume_in_use,           // conflict: containers have the volume
  command_not_found,       // invalid: the container lacks the program that it should run
  command_not_executable,  // invalid: it has that file, but can't run it
  closed_by_peer,          // the other side has closed the connection between two messages
};

// Converts a reason to and from its name in the API's errors. `none` has the empty name, and stands
// for any unknown name.
std::string_view reason_name(ErrorReason reason);
ErrorReason reason_named(std::string_view name);

struct ErrorKindInfo {
  std::string_view name;  // snake_case, as in logs
  int http_status;
  int exit_code;     // of the skep command
  int32_t abi_code;  // SKEP_E_* of sdk/include/skep/abi.h
};

// Returns the name, HTTP status, exit code and plugin ABI code of an error kind.
const ErrorKindInfo& info(ErrorKind kind);

// The kind and the reason for a code that a plugin returned; an unknown code is `internal`.
ErrorKind error_kind_from_abi(int32_t abi_code);
ErrorReason error_reason_from_abi(int32_t abi_code);

// The kind for an HTTP status from the daemon (used by the CLI); an unknown status is `internal`.
ErrorKind error_kind_from_http(int http_status);

struct [[nodiscard]] Error {
  ErrorKind kind = ErrorKind::internal;
  std::string message;  // one sentence for users: no trailing full stop, no newline
  ErrorReason reason = ErrorReason::none;

  // Returns the same error with context prepended: "where: message".
  Error within(std::string_view where) const&;

  bool operator==(const Error&) const = default;
};

template <class T>
using Result = tl::expected<T, Error>;
using Status = Result<void>;

inline tl::unexpected<Error> fail(ErrorKind kind, std::string message,
                                  ErrorReason reason = ErrorReason::none) {
  return tl::unexpected<Error>(Error{kind, std::move(message), reason});
}
inline tl::unexpected<Error> fail(Error error) {
  return tl::unexpected<Error>(std::move(error));
}

[[noreturn]] void assertion_failed(const char* condition, const char* reason, const char* file,
                                   int line);

}  // namespace skep

#define SKEP_CONCAT_(a, b) a##b
#define SKEP_CONCAT(a, b) SKEP_CONCAT_(a, b)

// SKEP_TRY(expr): returns the error of a Status or Result from the enclosing function.
#define SKEP_TRY(expr)                                                 \
  do {                                                                 \
    auto&& skep_try_ = (expr);                                         \
    if (!skep_try_) return ::skep::fail(std::move(skep_try_).error()); \
  } while (false)

// SKEP_TRY_ASSIGN(auto x, expr): like SKEP_TRY, but on success assigns the Result's value to x.
#define SKEP_TRY_ASSIGN_(tmp, decl, expr)                \
  auto&& tmp = (expr);                                   \
  if (!tmp) return ::skep::fail(std::move(tmp).error()); \
  decl = std::move(*tmp)
#define SKEP_TRY_ASSIGN(decl, expr) SKEP_TRY_ASSIGN_(SKEP_CONCAT(skep_try_, __LINE__), decl, expr)

// SKEP_TRY and SKEP_TRY_ASSIGN for coroutines, which need co_return.
#define SKEP_CO_TRY(expr)                                                 \
  do {                                                                    \
    auto&& skep_try_ = (expr);                                            \
    if (!skep_try_) co_return ::skep::fail(std::move(skep_try_).error()); \
  } while (false)
#define SKEP_CO_TRY_ASSIGN_(tmp, decl, expr)                \
  auto&& tmp = (expr);                                      \
  if (!tmp) co_return ::skep::fail(std::move(tmp).error()); \
  decl = std::move(*tmp)
#define SKEP_CO_TRY_ASSIGN(decl, expr) \
  SKEP_CO_TRY_ASSIGN_(SKEP_CONCAT(skep_try_, __LINE__), decl, expr)

#define SKEP_ASSERT(condition, reason) \
  ((condition) ? void(0) : ::skep::assertion_failed(#condition, reason, __FILE__, __LINE__))
