// The measurements that a node keeps between requests: usage history, event loop lag and the
// balancer's traffic counts. All other metrics are read on demand. Runs on the event loop.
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
  // Allows one scrape per URL at a time, so that anonymous clients can't fill the worker threads.
  async::NameLocks scrapes;
};

// These sample the tasks' usage and the event loop's lag into `context.shared.records` until cancelled.
boost::asio::awaitable<void> record_usage(Context& context);
boost::asio::awaitable<void> record_loop_lag(Context& context);

}  // namespace skep::api
