// The few measurements that a node keeps between requests. All other metrics are read when a client
// asks. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>

#include "daemon/api/usage/usage_history.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/durations.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::api {

struct Context;

struct Records {
  explicit Records(boost::asio::any_io_executor loop) : scrapes(std::move(loop)) {}

  UsageHistory usage;
  base::Durations loop_lag;
  netcheck::Traffic traffic;   // the balancer's last answer
  base::MonoTime traffic_due;  // the balancer isn't asked again before this time
  // One scrape of each path at a time, so that an anonymous client can't occupy the threads.
  async::NameLocks scrapes;
};

// These fill `context.records` until they are cancelled.
boost::asio::awaitable<void> record_usage(Context& context);
boost::asio::awaitable<void> record_loop_lag(Context& context);

}  // namespace skep::api
