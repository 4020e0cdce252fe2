// Validates the JSON requests and replies of driver operations against the SDK's JSON Schemas.
//
// The conformance kit and the tests of the daemon and the shipped drivers use this to check both
// sides of a call. All schemas are compiled once and are immutable afterwards; checking is
// [any-thread].
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::schema {

enum class Part : uint8_t {
  request,
  reply,   // of an operation that ended with SKEP_OK
  item,    // of a stream
  detail,  // of an error, if it has one
};
std::string_view name_of(Part part);

class Documents {
 public:
  // Compiles all embedded schemas. Returns ErrorKind::internal if one is broken.
  static Result<Documents> load();
  Documents(Documents&&) noexcept;
  Documents& operator=(Documents&&) noexcept;
  ~Documents();

  // Validates the JSON `text` against the schema for one `part` of a driver operation, such as its
  // request or its reply. On a mismatch returns ErrorKind::invalid with a message that names the
  // operation, part and field: "skep.volume/1 publish reply: /path: ...". Returns
  // ErrorKind::not_found if there is no such operation or part.
  Status check(std::string_view interface, std::string_view operation, Part part,
               std::string_view text) const;

  // Validates a driver's reply to `capabilities` against the schema that `interface` (such as
  // "skep.volume/1") defines for it. Succeeds if it defines none.
  Status check_capabilities(std::string_view interface, std::string_view text) const;

  bool has(std::string_view interface, std::string_view operation, Part part) const;

 private:
  struct Parts;
  explicit Documents(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace skep::schema
