// The API's listening socket and its file, which outlive skepd while a container has the file
// mounted.
//
// A small process, the keeper (keeper.cpp), holds the socket too, and passes it from one skepd to
// the next. If the keeper can't be started, that is logged and the socket ends with skepd. Open the
// socket before any task starts, or a task could mount a file that is about to be replaced. Clients
// wait in its backlog until the server accepts them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <boost/asio/awaitable.hpp>
#include <string>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::api {

class ApiSocket {
 public:
  struct Settings {
    std::string path;    // at most 107 bytes, the kernel's limit
    std::string group;   // the file's group, if it exists; else the owner's
    std::string keeper;  // the path of skep-socket
    mode_t mode = 0660;  // of the file
  };

  explicit ApiSocket(Settings settings) : settings_(std::move(settings)) {}
  // Removes the file, unless it is mounted somewhere. Waits for the keeper's decision, 2 s at most.
  ~ApiSocket();
  ApiSocket(const ApiSocket&) = delete;
  ApiSocket& operator=(const ApiSocket&) = delete;

  // Takes the socket over from a keeper, or else creates it and replaces a stale file. Sets the
  // file's group and its mode. May block for seconds. Errors: conflict if another daemon
  // listens or the path is not a socket; invalid if the path is too long.
  Status open();
  // Non-blocking, and owned by this object. Requires: open() has succeeded.
  int listener() const { return listener_.get(); }
  // Starts a new keeper whenever the last has ended. Stop the loop before this object is destroyed.
  boost::asio::awaitable<void> replace_lost_keepers();

 private:
  Status take_over_or_create();
  Status create();
  void start_keeper();

  const Settings settings_;
  Descriptor listener_;
  Descriptor link_;  // to the keeper; none if it couldn't be started
};

}  // namespace skep::api
