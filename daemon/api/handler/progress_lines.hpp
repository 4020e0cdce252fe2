// Streams the progress of a pull or a push as JSON lines, so that the driver and the client each go
// at their own pace.
//
// A layer's newer report replaces its unsent one, so a slow client costs no memory. Runs on the
// loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <deque>
#include <string>

#include "daemon/agent/images/images.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::api {

class ProgressLines {
 public:
  explicit ProgressLines(asio::any_io_executor loop) : wake_(std::move(loop)) {}

  void add(std::string line);
  void note(const agent::PullProgress& progress);
  // Ends the stream. If `outcome` is an error, it becomes the last line.
  void end(const Status& outcome);

  // Runs `work`, which calls end(), and meanwhile writes the lines to the already started stream.
  asio::awaitable<void> send_during(asio::awaitable<void> work, Exchange& exchange);

 private:
  asio::awaitable<void> send(Exchange& exchange);

  struct Line {
    std::string layer;  // empty if the line isn't about a layer
    std::string text;
  };
  async::Signal wake_;
  std::deque<Line> unsent_;
  bool ended_ = false;
};

}  // namespace skep::api
