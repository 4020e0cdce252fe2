// Waits for writes in folders. All watches of a node share one inotify instance: a user may have
// only 128 of those, closing one blocks for milliseconds, and `service logs --follow` watches a
// folder for each task. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <map>
#include <memory>
#include <string>

#include "daemon/base/async/signal.hpp"

namespace skep::agent {

class FolderWatch {
 public:
  // The inotify instance. The first watch opens it.
  class Shared {
   public:
    explicit Shared(const boost::asio::any_io_executor& loop) : stream_(loop) {}

   private:
    friend class FolderWatch;
    boost::asio::posix::stream_descriptor stream_;
    std::multimap<int, FolderWatch*> watches_;  // by the kernel's number for their folder
    bool waiting_ = false;                      // for the stream to become readable
  };

  FolderWatch(std::shared_ptr<Shared> shared, const std::string& folder);
  ~FolderWatch();
  FolderWatch(const FolderWatch&) = delete;
  FolderWatch& operator=(const FolderWatch&) = delete;

  // Returns once a file has changed since the last call. If the folder can't be watched (it was
  // removed), returns after 5 s.
  boost::asio::awaitable<void> changed();

 private:
  // Passes the kernel's events to their watches, for as long as there are any watches.
  static void pass_events(const std::shared_ptr<Shared>& shared);

  std::shared_ptr<Shared> shared_;
  async::Signal signal_;
  int number_ = -1;  // negative: not watched
  bool changed_ = false;
};

}  // namespace skep::agent
