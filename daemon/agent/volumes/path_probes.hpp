// Checks whether a user-supplied path exists, and whether it is a folder.
//
// The path may be on an unresponsive server, where a check can hang forever, immune even to SIGKILL
// (a FUSE file system that has accepted the request). A thread stuck like that keeps its process
// from exiting and releasing its locks and ports. So each check runs in a separate process that
// holds none of our resources. It can be abandoned, and we never block on it.
//
// A stuck process is killed after a few seconds, and the check fails with `unavailable`. If it
// can't be killed, later checks of that path share it, so a path costs at most one process. Once
// kProbesMax processes exist, checks of other paths fail with `unavailable` too.
//
// Note that the child is a fork without exec, so it may only make raw system calls. Starting one
// blocks the loop for 0.5 ms, plus about 40 ms per gigabyte of this process's memory.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>

#include "core/base/result.hpp"

namespace skep::agent {

// `other` is a file, a socket or a device. `disconnected` is in a FUSE mount whose server has died.
// `shared` has no data of this node's: it is a socket, a device, or on a file system that several
// machines may mount.
enum class PathKind { missing, folder, other, disconnected, shared, empty_folder };
// `sharing` also checks for the last two, which costs a second request to the file server.
// `flush` first writes the cached data of the path's file system to its storage.
enum class PathQuestion { kind, sharing, flush };

class PathProbes {
 public:
  // The most path checks that may run at once. A task checks its paths one at a time, so checks
  // pile up only when file servers don't respond.
  static constexpr size_t kProbesMax = 16;

  explicit PathProbes(boost::asio::any_io_executor loop,
                      std::chrono::milliseconds limit = std::chrono::seconds(3));
  // Kills the checks in progress and leaves unkillable ones to the daemon's reaper
  // (lib/host/spawner.hpp). Never blocks.
  ~PathProbes();
  PathProbes(const PathProbes&) = delete;
  PathProbes& operator=(const PathProbes&) = delete;

  // What is at the path, following symlinks. Requires: an absolute path. Runs on the loop;
  // cancellable. Errors (the caller adds the path): invalid for a malformed path; unavailable on
  // timeout or if the path can't be checked right now.
  boost::asio::awaitable<Result<PathKind>> kind_of(std::string path,
                                                   PathQuestion question = PathQuestion::kind);

 private:
  struct Probe;
  struct State;
  using Query = std::pair<std::string, PathQuestion>;
  // Starts a child process that checks the path. Errors: unavailable.
  Result<std::shared_ptr<Probe>> begin(const Query& query);
  // Reaps the child process that checks a path once it exits, and gives its result to the waiters.
  static void watch(std::shared_ptr<State> state, std::shared_ptr<Probe> probe, Query query);

  std::chrono::milliseconds limit_;
  std::shared_ptr<State> state_;  // shared with the process waiters
};

}  // namespace skep::agent
