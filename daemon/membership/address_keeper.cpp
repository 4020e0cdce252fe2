// It polls: a look costs a few system calls, and no event can be missed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/address_keeper.hpp"

#include <chrono>
#include <string>
#include <utility>

#include "daemon/base/log.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kAddressPeriod{1};  // well below a node's lease

}  // namespace

AddressKeeper::AddressKeeper(asio::any_io_executor loop, State& state, AddressBook& addresses,
                             ManagerHost& manager, NodeSession& session, ReconcileLoop& roles)
    : state_(state),
      addresses_(addresses),
      manager_(manager),
      session_(session),
      roles_(roles),
      woken_(std::move(loop)) {}

asio::awaitable<void> AddressKeeper::run() {
  while (!stopped_) {
    if (state_.member() && !state_.entering() && !state_.leaving()) follow();
    co_await woken_.changed_within(kAddressPeriod);
  }
}

void AddressKeeper::stop() {
  stopped_ = true;
  woken_.notify();
}

void AddressKeeper::follow() {
  const std::string listen = addresses_.get().listen_address;
  const std::string advertised = addresses_.get().advertise_address;
  if (!addresses_.follow()) return;
  if (manager_.running() && (listen != addresses_.get().listen_address ||
                             advertised != addresses_.get().advertise_address)) {
    manager_.close();
    const Status started = manager_.start_without_events(state_.credentials());
    if (!started) base::log_error("node", "restarting the manager: " + started.error().message);
    roles_.wake();  // tries again after a failure
  }
  session_.start(state_.credentials());
}

}  // namespace skep::membership
