// A token usually comes from a file, which ends with a newline that no client sends.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/token_digest.hpp"

#include <openssl/sha.h>

#include "core/base/base64.hpp"

namespace skep::pki {

std::string token_digest(std::string_view token) {
  constexpr std::string_view kSpace = " \t\r\n";
  const size_t first = token.find_first_not_of(kSpace);
  if (first == token.npos) return "";
  token = token.substr(first, token.find_last_not_of(kSpace) + 1 - first);
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  const bool done = SHA256(reinterpret_cast<const unsigned char*>(token.data()), token.size(),
                           reinterpret_cast<unsigned char*>(digest.data())) != nullptr;
  return done ? model::to_base64(digest) : "";
}

}  // namespace skep::pki
