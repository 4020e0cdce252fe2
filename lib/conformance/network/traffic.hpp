// TCP and UDP clients and servers in network namespaces, for conformance tests. Single-threaded.
//
// The test holds both ends of every connection. So it sees which server a connection came to and
// from which address, and it waits only when a packet is lost. A socket belongs to the namespace in
// which it was created, whichever thread uses it later.
//
// Errors: `unavailable` on a refusal or a reset, `deadline` if nothing arrived.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <netinet/in.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.hpp"

namespace skep::conformance {

enum class Transport : uint8_t { tcp, udp };

// How long to wait for an expected packet. This leaves time for ARP and TCP to resend a lost
// packet, which they do after a second.
inline constexpr std::chrono::milliseconds kPacketTimeout{3'000};
// How long to wait for a packet that must not arrive. It can be short: delays on a busy machine
// can't make a correct driver fail such a check.
inline constexpr std::chrono::milliseconds kPacketSilence{200};

// An IPv4 address and the path of the namespace that has it.
struct Station {
  std::string netns;
  std::string address;
};

// Owns a descriptor.
class Socket {
 public:
  explicit Socket(int descriptor = -1) : descriptor_(descriptor) {}
  ~Socket();
  Socket(Socket&& other) noexcept : descriptor_(other.release()) {}
  Socket& operator=(Socket&& other) noexcept {
    std::swap(descriptor_, other.descriptor_);
    return *this;
  }

  // Creates a non-blocking socket in the station's namespace, bound to `port` (0: any free port).
  static Result<Socket> bound(const Station& station, Transport transport, uint16_t port = 0);
  // Starts connecting, and doesn't wait for the handshake.
  Status connect_to(const std::string& address, uint16_t port) const;
  uint16_t port() const;
  int get() const { return descriptor_; }
  int release() { return std::exchange(descriptor_, -1); }

 private:
  int descriptor_;
};

// A TCP connection or a UDP flow.
struct Conversation {
  size_t server = 0;   // its index among the Servers
  std::string source;  // the client's address as the server sees it
  Socket server_end;
  Socket client_end;  // closes first, so TIME_WAIT keeps its port from being used again

  // Sends a byte to the server and back.
  Status exchange(std::chrono::milliseconds timeout = kPacketTimeout) const;
};

// A group of TCP or UDP servers that listen on the same port, one in each given namespace.
class Servers {
 public:
  static constexpr uint16_t kPort = 8'000;
  static Result<Servers> listen_at(const std::vector<Station>& stations, Transport transport);

  // Opens a new flow to the server behind `address`, and completes one exchange.
  Result<Conversation> call(const Station& client, const std::string& address, uint16_t to_port,
                            std::chrono::milliseconds timeout = kPacketTimeout);

 private:
  Transport transport_ = Transport::tcp;
  std::vector<Socket> sockets_;
  uint16_t next_udp_port_ = 40'000;  // a repeated port would continue an earlier flow
};

}  // namespace skep::conformance
