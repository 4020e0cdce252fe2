// Carries on at the new address when one of the node's interfaces gets another, as with DHCP.
//
// The Manager and the session are started again, so they say the new address wherever they said the
// old one. Tasks keep running. A worker that was given no address has nothing to follow: its session
// breaks, and the leader sees the next one come from elsewhere. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/membership/node_session.hpp"

namespace skep::membership {

class AddressKeeper {
 public:
  // All references must outlive this object.
  AddressKeeper(asio::any_io_executor loop, State& state, AddressBook& addresses,
                ManagerHost& manager, NodeSession& session, ReconcileLoop& roles);

  // Runs until stop().
  asio::awaitable<void> run();
  void stop();

 private:
  void follow();

  State& state_;
  AddressBook& addresses_;
  ManagerHost& manager_;
  NodeSession& session_;
  ReconcileLoop& roles_;
  async::Signal woken_;
  bool stopped_ = false;
};

}  // namespace skep::membership
