// A token usually comes from a file, which ends with a newline that no client sends.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/token_digest.hpp"

#include "core/base/base64.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::pki {

std::string token_digest(std::string_view token) {
  constexpr std::string_view kSpace = " \t\r\n";
  const size_t first = token.find_first_not_of(kSpace);
  if (first == token.npos) return "";
  token = token.substr(first, token.find_last_not_of(kSpace) + 1 - first);
  return model::to_base64(os::Sha256(token).bytes());
}

}  // namespace skep::pki
