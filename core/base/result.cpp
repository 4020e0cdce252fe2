// Maps each ErrorKind to its HTTP status, exit code and ABI code, and reports failed assertions.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/result.hpp"

#include <array>
#include <cstdio>
#include <cstdlib>

namespace skep {
namespace {

// In the order of the enumerators. ABI codes are those of sdk/include/skep/abi.h; a unit test
// compares the two, because core must not include the SDK.
constexpr std::array<ErrorKindInfo, 16> kKinds = {{
    {"invalid", 400, 2, -1},
    {"unauthenticated", 401, 4, -8},
    {"denied", 403, 4, -8},
    {"not_found", 404, 3, -2},
    {"conflict", 409, 5, -3},
    {"busy", 409, 5, -4},
    {"precondition", 503, 6, -6},
    {"too_large", 413, 2, -1},
    {"exhausted", 503, 6, -7},
    {"unimplemented", 501, 7, -9},
    {"unavailable", 503, 6, -5},
    {"unknown_outcome", 503, 6, -5},
    {"deadline", 504, 8, -11},
    {"cancelled", 499, 8, -10},
    {"internal", 500, 1, -12},
    {"plugin_lost", 500, 1, -15},
}};

// In the order of the enumerators.
constexpr std::string_view kReasonNames[] = {"",
                                             "no_such_image",
                                             "not_a_manager",
                                             "volume_in_use",
                                             "command_not_found",
                                             "command_not_executable",
                                             "closed_by_peer"};

}  // namespace

const ErrorKindInfo& info(ErrorKind kind) {
  return kKinds[static_cast<size_t>(kind)];
}

std::string_view reason_name(ErrorReason reason) {
  return kReasonNames[static_cast<size_t>(reason)];
}

ErrorReason reason_named(std::string_view name) {
  for (size_t i = 0; i < std::size(kReasonNames); ++i) {
    if (kReasonNames[i] == name) return static_cast<ErrorReason>(i);
  }
  return ErrorReason::none;
}

ErrorReason error_reason_from_abi(int32_t abi_code) {
  if (abi_code == -13) return ErrorReason::command_not_found;
  return abi_code == -14 ? ErrorReason::command_not_executable : ErrorReason::none;
}

ErrorKind error_kind_from_abi(int32_t abi_code) {
  if (error_reason_from_abi(abi_code) != ErrorReason::none) return ErrorKind::invalid;
  if (abi_code == -8) return ErrorKind::denied;       // shared by two kinds
  if (abi_code == -5) return ErrorKind::unavailable;  // shared by two kinds
  for (size_t i = 0; i < kKinds.size(); ++i) {
    if (kKinds[i].abi_code == abi_code) return static_cast<ErrorKind>(i);
  }
  return ErrorKind::internal;
}

ErrorKind error_kind_from_http(int http_status) {
  if (http_status == 503) return ErrorKind::unavailable;
  for (size_t i = 0; i < kKinds.size(); ++i) {
    if (kKinds[i].http_status == http_status) return static_cast<ErrorKind>(i);
  }
  return ErrorKind::internal;
}

Error Error::within(std::string_view where) const& {
  return {kind, std::string(where) + ": " + message, reason};
}

void assertion_failed(const char* condition, const char* reason, const char* file, int line) {
  std::fprintf(stderr, "skep: broken invariant: %s (%s) at %s:%d\n", reason, condition, file, line);
  std::abort();
}

}  // namespace skep
