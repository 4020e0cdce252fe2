// Checks the table of error kinds against the driver contract, since core may not include the SDK.
// SPDX-License-Identifier: Apache-2.0
#include <skep/abi.h>

#include <catch2/catch.hpp>

#include "core/base/result.hpp"

using namespace skep;

TEST_CASE("each error kind has the ABI code of the contract") {
  CHECK(info(ErrorKind::invalid).abi_code == SKEP_E_INVALID);
  CHECK(info(ErrorKind::denied).abi_code == SKEP_E_DENIED);
  CHECK(info(ErrorKind::not_found).abi_code == SKEP_E_NOTFOUND);
  CHECK(info(ErrorKind::conflict).abi_code == SKEP_E_EXISTS);
  CHECK(info(ErrorKind::busy).abi_code == SKEP_E_BUSY);
  CHECK(info(ErrorKind::precondition).abi_code == SKEP_E_PRECONDITION);
  CHECK(info(ErrorKind::exhausted).abi_code == SKEP_E_EXHAUSTED);
  CHECK(info(ErrorKind::unimplemented).abi_code == SKEP_E_UNIMPLEMENTED);
  CHECK(info(ErrorKind::unavailable).abi_code == SKEP_E_UNAVAILABLE);
  CHECK(info(ErrorKind::deadline).abi_code == SKEP_E_DEADLINE);
  CHECK(info(ErrorKind::cancelled).abi_code == SKEP_E_CANCELLED);
  CHECK(info(ErrorKind::internal).abi_code == SKEP_E_INTERNAL);
  CHECK(info(ErrorKind::plugin_lost).abi_code == SKEP_E_PLUGIN_LOST);
}

TEST_CASE("each ABI code maps to a kind, and an unknown one to internal") {
  CHECK(error_kind_from_abi(SKEP_E_BUSY) == ErrorKind::busy);
  CHECK(error_kind_from_abi(SKEP_E_EXISTS) == ErrorKind::conflict);
  CHECK(error_kind_from_abi(SKEP_E_DENIED) == ErrorKind::denied);
  CHECK(error_kind_from_abi(SKEP_E_INVALID) == ErrorKind::invalid);
  CHECK(error_kind_from_abi(SKEP_E_UNAVAILABLE) == ErrorKind::unavailable);
  CHECK(error_kind_from_abi(SKEP_E_NOCOMMAND) == ErrorKind::invalid);
  CHECK(error_reason_from_abi(SKEP_E_NOCOMMAND) == ErrorReason::command_not_found);
  CHECK(error_reason_from_abi(SKEP_E_NOEXEC) == ErrorReason::command_not_executable);
  CHECK(error_kind_from_abi(SKEP_E_PLUGIN_LOST) == ErrorKind::plugin_lost);
  CHECK(error_kind_from_abi(-99) == ErrorKind::internal);
}

TEST_CASE("in-use errors look like conflicts to HTTP clients") {
  CHECK(info(ErrorKind::busy).http_status == 409);
  CHECK(error_kind_from_http(409) == ErrorKind::conflict);
}

TEST_CASE("error context is printed outermost first") {
  const Error error{ErrorKind::invalid, "unknown key"};
  CHECK(error.within("constraint 'x'").within("service web").message ==
        "service web: constraint 'x': unknown key");
}
