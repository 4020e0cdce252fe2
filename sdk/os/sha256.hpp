// Computes SHA-256 on any thread. A target that uses this header must link libcrypto.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <openssl/evp.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>

namespace skep::os {

// Hashes bytes that come in pieces. Each way to get the result ends the hash, so call only one.
class Sha256 {
 public:
  explicit Sha256(std::string_view first = {}) {
    if (EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) != 1) std::abort();  // no memory
    add(first);
  }
  void add(std::string_view more) { EVP_DigestUpdate(context_.get(), more.data(), more.size()); }

  std::string bytes() {
    std::string sum(32, '\0');
    EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(sum.data()), nullptr);
    return sum;
  }
  std::string hex() {
    constexpr std::string_view kDigits = "0123456789abcdef";
    std::string text;
    for (const unsigned char byte : bytes()) text += {kDigits[byte >> 4], kDigits[byte & 15]};
    return text;
  }
  // As images name their blobs.
  std::string digest() { return "sha256:" + hex(); }

 private:
  std::shared_ptr<EVP_MD_CTX> context_{EVP_MD_CTX_new(), &EVP_MD_CTX_free};
};

inline std::string sha256_hex(std::string_view bytes) {
  return Sha256(bytes).hex();
}

inline std::string sha256_digest(std::string_view bytes) {
  return Sha256(bytes).digest();
}

}  // namespace skep::os
