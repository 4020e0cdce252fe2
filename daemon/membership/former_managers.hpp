// Keeps the managers that a recovery has replaced from leading a second cluster with the same id.
//
// Nodes refuse an older generation (core/raft/forced_group.hpp), and a manager that learns of a newer one
// steps down. But old managers that return find the new one only if it has one of their addresses. So the
// new one calls them. It does so only once a node of the old cluster has come over to it: a snapshot that
// is restored as a drill must not depose the managers in production.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/membership/manager_host.hpp"

namespace skep::membership {

// Fails with `precondition` if a manager of the cluster answers at one of these addresses.
asio::awaitable<Status> require_silence(std::vector<agent::ManagerAddress> managers,
                                        pki::NodeCredentials credentials);

// Tells MembershipFile::former_managers that they were replaced. Runs until the loop stops, so the
// references must outlive the loop's run.
asio::awaitable<void> depose_former_managers(const State& state, const AddressBook& addresses,
                                             ManagerHost& manager);

}  // namespace skep::membership
