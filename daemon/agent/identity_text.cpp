// Generates ids for containers, execs and the like, with OpenSSL's SHA-256 and random bytes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/identity_text.hpp"

#include <openssl/rand.h>

#include <fmt/core.h>
#include <array>

#include "core/base/text.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

constexpr size_t kDigestBytes = 32;

// The first 12 digits of a container's id are its host name, and the C library takes a name without a
// letter for an address. One id in 280 would be like that. Docker avoids them too.
std::string with_early_letter(std::string id) {
  constexpr size_t kHostNameDigits = 12;
  if (id.find_first_of("abcdef") >= kHostNameDigits) id[0] = 'a';
  return id;
}

}  // namespace

std::string container_id_of(model::TaskId task) {
  return with_early_letter(os::sha256_hex(task.str()));
}

Result<std::string> random_hex_id() {
  std::array<unsigned char, kDigestBytes> bytes{};
  if (RAND_bytes(bytes.data(), static_cast<int>(bytes.size())) != 1) {
    return fail(ErrorKind::internal, "the system's random generator gave nothing");
  }
  return with_early_letter(model::to_hex(bytes.data(), bytes.size()));
}

Result<std::string> new_exec_id(model::NodeId node) {
  SKEP_TRY_ASSIGN(const std::string random, random_hex_id());
  return fmt::format("{}{:016x}{:016x}", random.substr(0, 32), node.bits.high, node.bits.low);
}

model::IdBits bits_of_hex(std::string_view digits) {
  model::IdBits bits;
  if (digits.size() < 32) return bits;
  bits.high = model::parse_number<uint64_t>(digits.substr(0, 16), 16).value_or(0);
  bits.low = model::parse_number<uint64_t>(digits.substr(16, 16), 16).value_or(0);
  return bits;
}

model::NodeId node_of_exec(std::string_view id) {
  const bool is_hex = id.find_first_not_of("0123456789abcdef") == id.npos;
  return is_hex && id.size() == 2 * kDigestBytes ? model::NodeId{bits_of_hex(id.substr(32))}
                                                 : model::NodeId();
}

}  // namespace skep::agent
