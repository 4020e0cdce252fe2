// Sends and answers the packets that test connectivity between nodes, inside the probe namespace
// (docs/drivers/tunnel.md has their format).
//
// ICMP echoes, which the other node's kernel answers, show whether it is reachable and up to what
// packet size. A UDP request fetches the node's "note", a short text set by its skepd, which only a
// running driver can send. Every request has a random nonce that only its receiver learns, so no
// third node can forge the answer. Throws sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {

// Answers other nodes' UDP probes with a short text, the note, on its own thread. Thread-safe.
class NoteServer {
 public:
  // Listens in the network namespace `netns`, a descriptor that is borrowed for the call.
  explicit NoteServer(int netns);
  ~NoteServer();
  NoteServer(const NoteServer&) = delete;
  NoteServer& operator=(const NoteServer&) = delete;

  // Sets the text with which other nodes' UDP probes are answered. Until then they get no answer.
  void set_note(const std::string& note);

 private:
  void serve();

  Descriptor socket_;
  std::mutex mutex_;
  std::string answer_;  // room for the request, then the note
  std::atomic<bool> ending_ = false;
  std::thread thread_;
};

// Probes `nodes` (id to address) with packets of up to `mtu` bytes. Returns as soon as every node
// has answered every probe, or after 0.8 s.
std::vector<sdk::Reached> probe_nodes(int netns, uint32_t mtu,
                                      const std::map<std::string, std::string>& nodes);

}  // namespace skep::net_vxlan
