// The threads that receive and run a driver's calls in its helper process.
//
// They use the leader/followers pattern: at most one thread reads from the parent process at a
// time. After reading a call it wakes another thread to continue reading, and runs the call itself.
// So a call costs each process one wake-up, with no hand-off. There is always a reader, however
// many calls hang in the driver: the last free thread queues calls instead of running them. So the
// messages `cancel` and `end`, and the parent's exit, are always noticed.
//
// Calls with the same key (object id) are serialized. Waiting calls occupy no thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

#include "lib/host/instance.hpp"
#include "lib/host/process/link.hpp"
#include "lib/host/wire.hpp"

namespace skep::host {

class Server {
 public:
  // `reader` may already hold frames that were received from `socket`.
  Server(int socket, FrameReader reader, std::unique_ptr<Instance> instance, Output& output,
         HostLink& link);
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Serves calls until the parent process is gone or sends `end`, then exits the process.
  [[noreturn]] void run();

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct Job {
    uint64_t number = 0;
    std::string interface;
    uint32_t offset = 0;
    std::string key;
    std::string request;
  };

  [[noreturn]] void serve();
  void read_one(Lock& lock);
  void take_call(Lock& lock, const Frame& frame);
  enum class Follower : uint8_t { none, sleeps, comes };
  Follower find_follower();
  void step_down(Lock& lock, Follower follower);
  void run_job(Lock& lock, Job job, Follower follower);
  void cancel(Lock& lock, uint64_t number);
  [[noreturn]] void end(Lock& lock);

  const int socket_;
  FrameReader reader_;  // for the reading thread
  std::unique_ptr<Instance> instance_;
  Output& output_;
  HostLink& link_;

  std::mutex mutex_;
  std::condition_variable wake_;   // a reader is needed, or a job is ready
  std::condition_variable quiet_;  // a job has ended
  std::deque<Job> ready_;
  std::unordered_map<std::string, std::deque<Job>> held_;  // running key -> its waiting jobs
  bool reading_ = false;
  bool ending_ = false;
  size_t running_ = 0;
  size_t cancelling_ = 0;  // threads in the driver's hook, which needs the instance too
  size_t idle_ = 0;
  size_t threads_ = 1;
};

// Receives one complete frame. Exits if the parent process is gone or violates the protocol.
void receive_frame(int socket, FrameReader& reader, Frame& frame);

}  // namespace skep::host
