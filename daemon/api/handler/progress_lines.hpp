// Streams the progress of an image pull or push to the client as JSON lines. The lines are queued,
// so that a slow client doesn't slow down the transfer.
//
// A new report on an image layer replaces any unsent report on that layer, so the queue stays
// small. Runs on the event loop.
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
