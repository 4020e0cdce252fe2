// A question to a witness, or its promise, which repeats the question with another `kind`.
//
// Both have the same size, and are signed with the fence's key, so a stranger gets no answer. Who repeats a question can
// only make a witness promise, which delays a takeover.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <boost/endian/arithmetic.hpp>
#include <string>

namespace skep::fence {

struct Datagram {
  enum class Kind : uint8_t { question = 1, promise = 2 };
  Kind kind{};
  uint8_t witness = 0;  // its index
  boost::endian::big_uint64_t fence_high{}, fence_low{};
  // Only the asking companion reads these: a random number that tells it from former ones, and its clock.
  boost::endian::big_uint64_t asker{};
  boost::endian::big_int64_t asked_at{};
  std::array<uint8_t, 32> signature{};

  void sign(const std::string& key);
  bool is_signed_with(const std::string& key) const;
};
static_assert(sizeof(Datagram) == 66, "it travels as it is");

}  // namespace skep::fence
