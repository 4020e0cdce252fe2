// The part of skep-dns that stays root: a child process, named skep-dns-root, that never sees a
// query.
//
// The server has no rights (base/sandbox.hpp), and asks this process for sockets in tasks'
// namespaces and for what it needs from files. A hostile query may have compromised the server, so
// a request can do little: it names no path and no rule, only a namespace in the folder of tasks'
// namespaces. The node's own is refused. Each process exits when the other has gone.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "core/base/result.hpp"
#include "daemon/base/link.hpp"

namespace skep::dns {

class RootProcess {
 public:
  struct Request {
    enum class Verb : uint8_t {
      resolv_conf,       // the machine's file
      control_identity,  // the file_identity() of the control socket's path
      identity,          // that of the namespace
      udp_socket,        // a new socket in it; `first` is the family
      tcp_socket,
      raise_loopback,
      redirect,  // redirect_to() the UDP port `first` and the TCP port `second`, then read_rules()
      rules,     // read_rules()
    };
    Verb verb;
    std::string netns = {};  // a path; only its last part counts
    uint16_t first = 0;
    uint16_t second = 0;
  };

  // Forks. The tasks' namespaces are in the folder `netns` beside `control_path`. Requires: the
  // process has one thread.
  static Result<RootProcess> start(const std::string& control_path);

  // Blocks until the answer is there. Ends the process if none comes; skepd then starts another.
  // The descriptor is the socket, or the writer of redirect_to(). Errors: the system's reason.
  Result<base::LinkMessage> ask(const Request& request) const;
  // The answer's text; empty after an error.
  std::string text(const Request& request) const;

 private:
  explicit RootProcess(Descriptor link) : link_(std::move(link)) {}

  Descriptor link_;
};

}  // namespace skep::dns
