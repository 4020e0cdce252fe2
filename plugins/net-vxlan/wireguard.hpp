// This node's WireGuard key, and the settings of one WireGuard device.
//
// The kernel's device takes them by generic netlink. A device that wireguard-go has made takes the
// same settings as text, on a socket in /run/wireguard. Addresses are IPv4, in host byte order.
// Every function throws sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "sdk/net/netlink.hpp"

namespace skep::net_vxlan {

using KeyBytes = std::array<uint8_t, 32>;

std::string key_text(const KeyBytes& key);
// Parses a key. Returns nullopt unless `text` has exactly the format of key_text().
std::optional<KeyBytes> key_bytes(const std::string& text);

// This node's WireGuard key, kept in one file that only root can read.
//
// The plugin host asks for the key by `name`. If the file is lost or damaged, the node just
// generates a new key and reports it. Keys are written as 64 hexadecimal digits. Every function
// throws sdk::Failure.
struct KeyPair {
  std::string name;
  KeyBytes secret = {};
  KeyBytes shared = {};  // the public half
};

// Reads the WireGuard key pair saved in `file`. Returns nullopt if the file is missing or damaged.
std::optional<KeyPair> read_key_pair(const std::filesystem::path& file);
// Makes a key and replaces the file with it.
KeyPair new_key_pair(const std::filesystem::path& file, const std::string& name);

struct WireGuardPeer {
  uint32_t endpoint = 0;  // 0: none. The device follows a peer that sends from elsewhere
  uint16_t keepalive_s = 0;
  // WireGuard's allowed IPs for this peer, each a single address (/32). If we find a wider range
  // configured on the device, it appears here as the address 0.
  std::set<uint32_t> addresses = {};
  int64_t handshake_s = 0;  // the last handshake, in Unix time; never written
};

struct WireGuardSettings {
  KeyBytes secret = {};
  uint16_t port = 0;  // UDP
  std::map<KeyBytes, WireGuardPeer> peers = {};
};

class WireGuard {
 public:
  // Whether the kernel supports WireGuard. Asking makes it load the module.
  static bool in_kernel();
  // Whether the module is installed and not loaded, and nothing is likely to keep it from loading.
  static bool can_be_loaded();
  // Opens the WireGuard device `link` in the network namespace `netns` (a descriptor, borrowed).
  static std::unique_ptr<WireGuard> open(const net::LinkInfo& link, int netns);
  virtual ~WireGuard() = default;

  virtual WireGuardSettings read() = 0;
  // Sets the device's private key and UDP port. Throws EXISTS if another socket has the port.
  virtual void set_own(const KeyBytes& secret, uint16_t port) = 0;
  // Adds or changes a peer. Without an endpoint, or without addresses, the peer keeps its present
  // ones.
  virtual void set_peer(const KeyBytes& key, const WireGuardPeer& peer, uint16_t port) = 0;
  virtual void remove_peer(const KeyBytes& key) = 0;
};

}  // namespace skep::net_vxlan
