// The kernel's table is read on a dedicated thread, and only while a port is published.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/ports_in_use.hpp"

#include <memory>
#include <utility>

#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/clock.hpp"

namespace skep::agent {

boost::asio::awaitable<Result<bool>> PortsInUse::scan(std::set<model::Port> published) {
  const auto listening = std::make_shared<std::set<model::Port>>();
  std::function<Status()> read = [listening, published]() -> Status {
    SKEP_TRY_ASSIGN(*listening, listening_ports(published));
    return {};
  };
  if (!published.empty()) SKEP_CO_TRY(co_await work_.run(std::move(read)));
  const auto now = base::mono_time();
  for (const model::Port port : *listening) last_seen_[port] = now;
  std::erase_if(last_seen_, [&](const auto& seen) {
    return !published.contains(seen.first) || now - seen.second >= kKeptFor;
  });
  const std::set<model::Port> before = std::exchange(ports_, {});
  for (const auto& [port, when] : last_seen_) ports_.insert(port);
  co_return ports_ != before;
}

}  // namespace skep::agent
