// Finds out what would go wrong with skepd.toml and the drivers if skepd started now.
//
// `skepd --check` does that once. A running skepd does it whenever one of those files has changed, because a wrong
// pin would otherwise show only at the next boot. No driver is configured for this, so the running ones are left
// alone. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/membership/held_plugins.hpp"

namespace skep::membership {

// Tries all drivers of a node with this configuration, and passes a line about each good one to `say`.
// Errors: the refusals of all others, in one line.
boost::asio::awaitable<Status> check_drivers(base::Config config,
                                             std::function<void(std::string)> say);

class StartCheck {
 public:
  // Looks at the files, and tries the drivers whose file or section has changed since the last call. The
  // first call tries none: they have just been loaded. `config` is the one that skepd has started with.
  boost::asio::awaitable<void> update(const base::Config& config, HeldPlugins held);
  // A sentence about the first problem that update() has found. Empty if skepd would start cleanly.
  const std::string& error() const { return error_; }

 private:
  struct Seen {
    std::string signature;  // changes when the driver's file or configuration does
    std::string error;
  };

  std::optional<std::map<std::string, Seen>> seen_;  // by the driver's name
  std::string error_;
  async::BlockingWork disk_;
};

}  // namespace skep::membership
