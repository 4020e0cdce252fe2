// The companion's work: it asks, promises, and keeps the containers in step with the promises (rules/duty.hpp).
//
// It stores nothing, and never waits for the disk or for skepd. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "features/fence/companion/gate.hpp"
#include "features/fence/messages.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::fence {

Instant boot_time();

class Companion {
 public:
  Companion();

  Report take(const Telling& telling);
  // The UDP socket, or -1 while another process has the port.
  int socket() const { return socket_.get(); }
  void read_datagrams();
  // Call it several times a second.
  void tick();
  bool has_duties() const;
  std::vector<model::FenceId> stopping() const;

 private:
  struct Post {
    Promises promises;
    Instant told_at{};
    std::map<std::string, Gate> gates{};
    std::string container{};
    bool has_found_processes = false;
    bool may_be_paused = true;  // at first by a former companion
    Instant next_question{}, open_until{}, next_renewal{};
    std::string problem{};
  };

  void open_port();
  void ask(Post& post, Instant now);
  void keep_gates(Post& post);
  void keep_task(Post& post);

  const uint64_t own_number_;
  Descriptor socket_;
  std::string port_problem_;
  std::map<model::FenceId, Post> posts_;
};

}  // namespace skep::fence
