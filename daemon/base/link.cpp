// Passes text and file descriptors between skep's processes over a Unix socket. Waits with poll(),
// so the socket may be blocking or non-blocking.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/link.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>

namespace skep::base {
namespace {

constexpr size_t kLinkTextBytesMax = 16'384;

bool link_is_ready(int link, short event, int timeout_ms) {
  pollfd wait{link, event, 0};
  return TEMP_FAILURE_RETRY(::poll(&wait, 1, timeout_ms)) > 0;
}

// The argument of sendmsg() and recvmsg(). It points into itself and into `text`.
struct Envelope {
  Envelope(char* text, size_t size) : data{text, size} {
    header.msg_iov = &data;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }
  Envelope(const Envelope&) = delete;

  iovec data;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
};

}  // namespace

bool send_on_link(int link, std::string text, int socket) {
  Envelope envelope(text.data(), text.size());
  cmsghdr rights{};
  rights.cmsg_len = CMSG_LEN(sizeof socket);
  rights.cmsg_level = SOL_SOCKET;
  rights.cmsg_type = SCM_RIGHTS;
  std::memcpy(envelope.control, &rights, sizeof rights);
  std::memcpy(envelope.control + CMSG_LEN(0), &socket, sizeof socket);
  if (socket < 0) envelope.header.msg_controllen = 0;
  return link_is_ready(link, POLLOUT, kLinkTimeoutMs) &&
         ::sendmsg(link, &envelope.header, MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
}

std::optional<LinkMessage> receive_on_link(int link, int timeout_ms) {
  if (!link_is_ready(link, POLLIN, timeout_ms)) return std::nullopt;
  char text[kLinkTextBytesMax];
  Envelope envelope(text, sizeof text);
  const ssize_t size = ::recvmsg(link, &envelope.header, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
  if (size <= 0) return std::nullopt;
  int socket = -1;
  if (envelope.header.msg_controllen > 0)
    std::memcpy(&socket, envelope.control + CMSG_LEN(0), sizeof socket);
  LinkMessage message{std::string(text, static_cast<size_t>(size)), Descriptor(socket)};
  if ((envelope.header.msg_flags & (MSG_TRUNC | MSG_CTRUNC)) != 0) return std::nullopt;
  return message;
}

}  // namespace skep::base
