// Reads a container's log: DATA_DIR/logs/ID/ID-json.log and its rotated predecessors, which end in
// .1 (newer) to .N (older). Each line of a file is a JSON record with log, stream and time.
//
// Lines are returned oldest first. Files are tracked by inode, because rotation renames them during
// a read. After the file now named .N, the reader opens .N-1, or the oldest file if its own was
// deleted. A rotated file may be replaced by NAME.gz, which is recognized by its equal modification
// time. A truncated file is read again from its start. An unterminated last record is held back
// until it is complete. Following uses inotify and never polls.
//
// A line too long for one record is stored in pieces, all but the last marked "partial": true. The
// reader joins them into one line with the first piece's timestamp, and delivers it when it is
// complete or the log ends. It buffers at most 1 MiB per stream: a longer line is delivered in
// pieces of that size, and only the first has LogLine::begins set.
//
// For `--tail`, lines are counted first and then read again, to avoid buffering them. Counting
// starts near the end, or near `--until`, and restarts further back if it finds too few. Without
// `--follow`, the caller gets the log as of the request, plus at most one chunk. `--since` and
// `--until` search by halves, which takes the times to be in order.
//
// The log can grow after the container exits, because the writer process lags slightly. A reader
// therefore waits, for a limited time, until the file has no writer (detected with F_SETLEASE). The
// reader yields to the event loop after each chunk.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/base/result.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

// Waits for writes in folders. All watches of a node share one inotify instance: a user may have
// only 128 of those, closing one blocks for milliseconds, and `service logs --follow` watches a
// folder for each task. Runs on the loop.
class FolderWatch {
 public:
  // The inotify instance. The first watch opens it.
  class Shared {
   public:
    explicit Shared(const asio::any_io_executor& loop) : stream_(loop) {}

   private:
    friend class FolderWatch;
    asio::posix::stream_descriptor stream_;
    std::multimap<int, FolderWatch*> watches_;  // by inotify watch descriptor
    bool waiting_ = false;                      // for the stream to become readable
  };

  FolderWatch(std::shared_ptr<Shared> shared, const std::string& folder);
  ~FolderWatch();
  FolderWatch(const FolderWatch&) = delete;
  FolderWatch& operator=(const FolderWatch&) = delete;

  // Returns once a file has changed since the last call. If the folder can't be watched (it was
  // removed), returns after 5 s.
  asio::awaitable<void> changed();

 private:
  // Passes the kernel's events to their watches, for as long as there are any watches.
  static void pass_events(const std::shared_ptr<Shared>& shared);

  std::shared_ptr<Shared> shared_;
  async::Signal signal_;
  int number_ = -1;  // the inotify watch descriptor; negative: not watched
  bool changed_ = false;
};

struct LogSource {
  std::string folder;
  std::function<bool()> ended;  // called on the loop: has writing finished?
  // Waits until the container's state changes, so that `ended` may give a different answer.
  std::function<asio::awaitable<void>()> change;
  std::shared_ptr<FolderWatch::Shared> watches;  // required to follow
  async::BlockingWork* disk = nullptr;           // reads the files; null: the loop reads them
};

// The path of the current file in a container's log folder: ID-json.log, as in Docker.
std::string current_log_file(const std::string& folder);

// Passes the matching lines to `sink`; none if no file exists. Errors: internal if a read fails.
asio::awaitable<Status> read_log(LogSource source, LogQuery query, LogSink sink);

}  // namespace skep::agent
