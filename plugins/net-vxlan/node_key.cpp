// Reads and creates this node's WireGuard key. Its file has the private key, a line feed, and the
// key's name.
// SPDX-License-Identifier: Apache-2.0
#include "node_key.hpp"

#include <openssl/evp.h>
#include <sys/random.h>

#include <fstream>
#include <memory>

#include "sdk/os/files.hpp"
#include "sdk/os/text.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net_vxlan {
namespace {

KeyPair with_public_half(const std::string& name, const KeyBytes& secret) {
  KeyPair pair{name, secret};
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, secret.data(), secret.size()),
      &EVP_PKEY_free);
  size_t size = pair.shared.size();
  if (!key || EVP_PKEY_get_raw_public_key(key.get(), pair.shared.data(), &size) != 1)
    throw sdk::Failure(SKEP_E_INTERNAL, "OpenSSL can't make an X25519 key");
  return pair;
}

}  // namespace

std::string key_text(const KeyBytes& key) {
  constexpr const char* kDigits = "0123456789abcdef";
  std::string text;
  for (const uint8_t byte : key) text.append({kDigits[byte / 16], kDigits[byte % 16]});
  return text;
}

std::optional<KeyBytes> key_bytes(const std::string& text) {
  KeyBytes key = {};
  if (text.size() != 2 * key.size()) return std::nullopt;
  for (size_t at = 0; at < key.size(); ++at)
    key[at] = os::parse_number<uint8_t>(text.substr(2 * at, 2), 16).value_or(0);
  if (key_text(key) != text) return std::nullopt;
  return key;
}

std::optional<KeyPair> read_key_pair(const std::filesystem::path& file) {
  std::ifstream lines(file);
  std::string text;
  std::string name;
  std::getline(std::getline(lines, text), name, '\0');
  const std::optional<KeyBytes> secret = key_bytes(text);
  if (!secret) return std::nullopt;
  return with_public_half(name, *secret);
}

KeyPair new_key_pair(const std::filesystem::path& file, const std::string& name) {
  const auto must = [&](const os::Result<>& done) {
    if (done) return;
    const std::string reason = done.error().reason();
    throw sdk::Failure(SKEP_E_INTERNAL, "can't make the key " + file.string() + ": " + reason);
  };
  KeyBytes secret = {};
  if (getrandom(secret.data(), secret.size(), 0) != std::ssize(secret))
    must(os::cant("get", "random bytes"));
  // WireGuard sets these bits (RFC 7748), and the drift check compares the key that it reports.
  secret.front() = static_cast<uint8_t>(secret.front() & 248);
  secret.back() = static_cast<uint8_t>((secret.back() & 127) | 64);
  must(os::replace_file(file, key_text(secret) + "\n" + name));
  return with_public_half(name, secret);
}

}  // namespace skep::net_vxlan
