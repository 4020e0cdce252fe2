// The signature is an HMAC with SHA-256 of all bytes before it.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/companion/datagram.hpp"

#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include "core/base/result.hpp"

namespace skep::fence {

void Datagram::sign(const std::string& key) {
  const bool is_signed =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const uint8_t*>(this), sizeof *this - signature.size(),
           signature.data(), nullptr) != nullptr;
  SKEP_ASSERT(is_signed, "OpenSSL has SHA-256");
}

bool Datagram::is_signed_with(const std::string& key) const {
  Datagram expected = *this;
  expected.sign(key);
  return !key.empty() &&
         CRYPTO_memcmp(expected.signature.data(), signature.data(), signature.size()) == 0;
}

}  // namespace skep::fence
