// The measurements that a node keeps between requests: event loop lag and counts of traffic. All other
// metrics are read on demand. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <map>

#include "core/model/releases.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/durations.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::api {

struct Context;

struct Records {
  explicit Records(boost::asio::any_io_executor loop) : scrapes(std::move(loop)) {}

  // One feature adds the requests that it has counted, and another takes them away.
  std::map<model::ServiceId, model::RequestCount> requests;
  uint64_t busy_nano_cpus = 0;  // of the whole machine: see usage/machine_load.hpp
  base::Durations loop_lag;
  netcheck::Traffic traffic;   // the balancer's last answer
  base::MonoTime traffic_due;  // the balancer isn't asked again before this time
  // Allows one scrape per URL at a time, so that anonymous clients can't fill the worker threads.
  async::NameLocks scrapes;
};

// Samples the event loop's lag into `context.shared.records` until cancelled.
boost::asio::awaitable<void> record_loop_lag(Context& context);

}  // namespace skep::api
