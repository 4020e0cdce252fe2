// Joining a cluster: obtains node credentials from a join token and a manager's address.
//
// The node fetches the root CA certificate from the still untrusted manager, and compares its
// digest with the one in the token. It then redials, trusting only that root, sends the token and a
// signing request for a new key, and polls until its certificate is issued. So the token's secret
// never goes to a peer whose root doesn't match. Certificate renewal is also here.
//
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "daemon/transport/rpc_client.hpp"

namespace skep::transport {

struct JoinOrder {
  std::vector<std::string> remote_addresses;  // host[:2377], tried in order
  std::string token;
  model::NodeAvailability availability = model::NodeAvailability::active;
  std::chrono::milliseconds deadline{15'000};  // overall
  model::Ipv4 data_path{};  // the node's address for overlays; refused if another node has it
  std::vector<model::Cidr> routes{};  // the machine's; refused if they overlap a network
};

// Gets a joining node's certificate from a manager. Tries the next address if a manager is
// unreachable or answers `unavailable`; any other refusal ends the join. Errors: invalid "invalid
// join token" if the token is malformed, wrong or rotated; precondition "remote CA does not match
// fingerprint ..." or "not a skep manager"; unavailable, with the last address tried and why it
// failed.
asio::awaitable<Result<pki::NodeCredentials>> obtain_certificate(asio::any_io_executor loop,
                                                                 JoinOrder order);

// Obtains a new key and certificate for the node that `client` is authenticated as. `client` must
// outlive the call. `session` is the id of the node's session, if it has one.
asio::awaitable<Result<pki::NodeCredentials>> renew_certificate(RpcClient& client,
                                                                std::chrono::milliseconds deadline,
                                                                std::string session = {});

}  // namespace skep::transport
