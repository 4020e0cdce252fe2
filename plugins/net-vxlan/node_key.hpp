// This node's WireGuard key, kept in one file that only root can read.
//
// The host names the key that it wants. A file that is lost or damaged only costs a new key, which
// the node then reports. Keys are written as 64 hexadecimal digits. Every function throws
// sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>

namespace skep::net_vxlan {

using KeyBytes = std::array<uint8_t, 32>;

std::string key_text(const KeyBytes& key);
// Empty unless `text` is what key_text() writes.
std::optional<KeyBytes> key_bytes(const std::string& text);

struct KeyPair {
  std::string name;
  KeyBytes secret = {};
  KeyBytes shared = {};  // the public half
};

// Empty if the file is missing or damaged.
std::optional<KeyPair> read_key_pair(const std::filesystem::path& file);
// Makes a key and replaces the file with it.
KeyPair new_key_pair(const std::filesystem::path& file, const std::string& name);

}  // namespace skep::net_vxlan
