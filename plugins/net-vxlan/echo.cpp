// Sends connectivity probes to other nodes, and answers their UDP probes with a short text from
// skepd (the "note"). Each timeout starts after the requests are sent, and the sockets are read
// once more when it expires, so a thread that stalls loses no answer.
// SPDX-License-Identifier: Apache-2.0
#include "echo.hpp"

#include <netinet/in.h>
#include <poll.h>
#include <sys/random.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <optional>
#include <string_view>
#include <utility>

#include "sdk/net/namespace_file.hpp"

namespace skep::net_vxlan {
namespace {

using Nonce = uint64_t;

constexpr uint16_t kNotePort = 7;
constexpr size_t kIpHeaderBytes = 20;
constexpr size_t kIcmpHeaderBytes = 8;
constexpr uint32_t kSmallEchoBytes = 68;
// How long each attempt of a probe waits. The next attempt repeats the unanswered requests.
constexpr std::array kEchoWaitsMs = {100, 200, 500};
// If a full-size echo is lost, echoes that are smaller by these byte counts are sent to find the
// path's MTU. They match common paths: PPPoE, GRE, clouds, VPNs, and IPv6's minimum MTU.
constexpr std::array<uint32_t, 15> kShortfalls = {8,   20,  24,  40,  50,  60,  80, 100,
                                                  120, 150, 200, 220, 300, 500, 870};
// The size of the socket buffers. A packet for a dead node stays in the send buffer while ARP
// waits, so the buffer must be large enough that such packets block no others.
constexpr int kEchoBufferBytes = 8 << 20;
// The most packets read from a socket in one go, so that a flood doesn't prolong the call.
constexpr int kPacketsReadMax = 8192;

void require_call(bool done, const char* action) {
  if (done) return;
  const int error = errno;
  throw sdk::Failure(SKEP_E_UNAVAILABLE, std::string(action) + ": " + std::strerror(error));
}

Descriptor open_socket(int type, int protocol) {
  Descriptor made(socket(AF_INET, type | SOCK_CLOEXEC, protocol));
  require_call(static_cast<bool>(made), "opening a socket for probes");
  const auto set = [&made](int option) {
    return setsockopt(made.get(), SOL_SOCKET, option, &kEchoBufferBytes, sizeof(int)) == 0;
  };
  // A user namespace forbids the FORCE options. The plain ones work up to the system's limit.
  require_call((set(SO_SNDBUFFORCE) || set(SO_SNDBUF)) && (set(SO_RCVBUFFORCE) || set(SO_RCVBUF)),
               "setting the buffers for probes");
  return made;
}

sockaddr_in note_place(uint32_t address) {
  sockaddr_in place{};
  place.sin_family = AF_INET;
  place.sin_port = htons(kNotePort);
  place.sin_addr.s_addr = htonl(address);
  return place;
}

// Builds an ICMP echo request for an IP packet of `bytes`. The checksum can skip the zero padding.
std::string echo_request(Nonce nonce, uint32_t bytes) {
  std::array<uint16_t, 8> words = {htons(0x0800)};
  std::memcpy(&words[4], &nonce, sizeof nonce);
  uint32_t sum = 0;
  for (const uint16_t word : words) sum += word;
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  words[1] = static_cast<uint16_t>(~sum);
  std::string packet(bytes - kIpHeaderBytes, '\0');
  std::memcpy(packet.data(), words.data(), sizeof words);
  return packet;
}

class ProbeRound {
 public:
  ProbeRound(int netns, uint32_t mtu, const std::map<std::string, std::string>& nodes) : mtu_(mtu) {
    net::in_namespace(netns, [this] {
      icmp_ = open_socket(SOCK_RAW | SOCK_NONBLOCK, IPPROTO_ICMP);
      udp_ = open_socket(SOCK_DGRAM | SOCK_NONBLOCK, 0);
    });
    for (const auto& [id, address] : nodes) {
      Nonce nonce = 0;
      require_call(getrandom(&nonce, sizeof nonce, 0) > 0, "drawing random bytes");
      targets_[nonce] = {id, note_place(sdk::Ipv4Subnet::number_of(address).value())};
    }
  }

  std::vector<sdk::Reached> run() {
    for (const int wait_ms : kEchoWaitsMs) {
      for (auto& [nonce, target] : targets_) request_missing(nonce, target);
      await_answers(std::chrono::milliseconds(wait_ms));
    }
    std::vector<sdk::Reached> reached;
    for (const auto& [nonce, target] : targets_) {
      if (target.largest == 0) continue;
      reached.push_back({target.node, target.largest < mtu_ ? target.largest : 0, target.note});
    }
    return reached;
  }

 private:
  struct Target {
    std::string node;
    sockaddr_in place{};
    uint32_t largest = 0;   // of the echoes that came back, in bytes
    bool measured = false;  // all sizes were sent since the last request
    std::optional<std::string> note{};
  };

  static void send_to(const Descriptor& from, const Target& target, const std::string& packet) {
    const auto* const place = reinterpret_cast<const sockaddr*>(&target.place);
    require_call(
        sendto(from.get(), packet.data(), packet.size(), 0, place, sizeof target.place) >= 0,
        "sending a probe");
  }

  // Sends the probes that `target` hasn't answered yet. The large echo is sent before the small
  // one, so if only the small one is answered, the large one was lost and isn't merely late.
  void request_missing(Nonce nonce, Target& target) {
    target.measured = false;
    if (target.largest < mtu_) {
      send_to(icmp_, target, echo_request(nonce, mtu_));
      send_to(icmp_, target, echo_request(nonce, kSmallEchoBytes));
    }
    if (!target.note)
      send_to(udp_, target, std::string(reinterpret_cast<const char*>(&nonce), sizeof nonce));
  }

  void await_answers(std::chrono::milliseconds wait) {
    using Clock = std::chrono::steady_clock;
    const Clock::time_point end = Clock::now() + wait;
    const auto complete = [this](const auto& one) {
      return one.second.largest >= mtu_ && one.second.note.has_value();
    };
    for (bool last = false; !last && !std::ranges::all_of(targets_, complete);) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now()).count();
      last = left <= 0;
      std::array<pollfd, 2> sockets = {{{icmp_.get(), POLLIN, 0}, {udp_.get(), POLLIN, 0}}};
      const int ready = poll(sockets.data(), sockets.size(), last ? 0 : static_cast<int>(left));
      require_call(ready >= 0 || errno == EINTR, "waiting for probes");
      read_all(icmp_, kIpHeaderBytes + kIcmpHeaderBytes, &ProbeRound::take_echo);
      read_all(udp_, 0, &ProbeRound::take_note);
    }
  }

  // Reads the waiting replies to probes. The nonce at byte `offset` of a packet identifies the
  // probed target, for which `take` is called. Packets with an unknown nonce are ignored.
  void read_all(const Descriptor& from, size_t offset,
                void (ProbeRound::*take)(Nonce, Target&, std::string_view)) {
    std::array<char, sizeof(Nonce) + 4096> buffer{};
    for (int count = 0; count < kPacketsReadMax; ++count) {
      const ssize_t bytes = recv(from.get(), buffer.data(), buffer.size(), 0);
      if (bytes < 0) return;
      const std::string_view packet(buffer.data(), static_cast<size_t>(bytes));
      if (packet.size() < offset + sizeof(Nonce)) continue;
      Nonce nonce = 0;
      std::memcpy(&nonce, packet.data() + offset, sizeof nonce);
      const auto target = targets_.find(nonce);
      if (target != targets_.end()) (this->*take)(nonce, target->second, packet);
    }
  }

  void take_echo(Nonce nonce, Target& target, std::string_view packet) {
    target.largest =
        std::max({target.largest, kSmallEchoBytes, static_cast<uint32_t>(packet.size())});
    if (target.largest >= mtu_ || std::exchange(target.measured, true)) return;
    for (const uint32_t less : kShortfalls) {
      if (mtu_ > target.largest + less) send_to(icmp_, target, echo_request(nonce, mtu_ - less));
    }
  }

  void take_note(Nonce, Target& target, std::string_view packet) {
    const std::string_view note = packet.substr(sizeof(Nonce));
    if (std::ranges::all_of(note, [](char c) { return c >= ' ' && c <= '~'; })) target.note = note;
  }

  const uint32_t mtu_;
  Descriptor icmp_;
  Descriptor udp_;
  std::map<Nonce, Target> targets_;
};

}  // namespace

NoteServer::NoteServer(int netns) {
  net::in_namespace(netns, [this] { socket_ = open_socket(SOCK_DGRAM, 0); });
  const int on = 1;  // the driver that this one replaces may still have the port
  const sockaddr_in place = note_place(INADDR_ANY);
  require_call(
      setsockopt(socket_.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
          bind(socket_.get(), reinterpret_cast<const sockaddr*>(&place), sizeof place) == 0,
      "listening for probes");
  thread_ = std::thread([this] { serve(); });
}

// shutdown() reports an error on an unconnected socket, but still wakes the thread in recvfrom().
NoteServer::~NoteServer() {
  ending_ = true;
  shutdown(socket_.get(), SHUT_RD);
  thread_.join();
}

void NoteServer::set_note(const std::string& note) {
  const std::scoped_lock lock(mutex_);
  answer_ = std::string(sizeof(Nonce), '\0') + note;
}

// Answers requests until destruction. Send errors are ignored, because the other node asks again.
void NoteServer::serve() {
  while (!ending_) {
    Nonce nonce = 0;
    sockaddr_in asker{};
    auto* const place = reinterpret_cast<sockaddr*>(&asker);
    socklen_t length = sizeof asker;
    const ssize_t bytes = recvfrom(socket_.get(), &nonce, sizeof nonce, MSG_TRUNC, place, &length);
    // Ignore a request whose source port is kNotePort, the port of these servers. Another server
    // would take our answer for a request, and the two would answer each other for ever.
    if (bytes != ssize_t{sizeof nonce} || asker.sin_port == htons(kNotePort)) continue;
    const std::scoped_lock lock(mutex_);
    if (answer_.empty()) continue;
    std::memcpy(answer_.data(), &nonce, sizeof nonce);
    sendto(socket_.get(), answer_.data(), answer_.size(), MSG_DONTWAIT, place, length);
  }
}

std::vector<sdk::Reached> probe_nodes(int netns, uint32_t mtu,
                                      const std::map<std::string, std::string>& nodes) {
  return ProbeRound(netns, mtu, nodes).run();
}

}  // namespace skep::net_vxlan
