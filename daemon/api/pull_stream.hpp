// Runs a pull and streams its progress concurrently, so the driver and the client each go at their
// own pace.
//
// Progress is held in a bounded queue where a layer's newer report replaces the older one, so a
// slow client costs no memory. A client disconnect stops the stream and cancels the pull.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <map>
#include <optional>
#include <string>

#include "daemon/api/context.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::api {

class PullStream {
 public:
  PullStream(Context& context, std::string reference, std::optional<agent::RegistryAuth> auth);

  // Pulls the image and writes JSON lines to the already started stream. Returns when both are
  // done.
  asio::awaitable<void> run(Exchange& exchange);

 private:
  asio::awaitable<void> pull();
  asio::awaitable<void> send_progress(Exchange& exchange);

  Context& context_;
  const std::string reference_;
  const std::optional<agent::RegistryAuth> auth_;
  async::Signal wake_;
  std::map<std::string, agent::PullProgress> waiting_;  // by layer
  std::string known_id_;  // the name's image id before the pull; "" if none
  std::optional<Result<agent::Image>> outcome_;
};

}  // namespace skep::api
