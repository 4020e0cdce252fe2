// TLS settings for client and server: version 1.3 only, trusting only the cluster's root, with no
// resumption.
//
// Session tickets are disabled, because a resumed session would skip the certificate and thus the
// check for node removal. Host names are not verified: a manager is identified by the role and
// cluster in its certificate, not by its address.
// Dates aren't checked here either: RpcServer lets a node with an expired certificate renew it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <memory>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "daemon/pki/pki.hpp"

namespace skep::transport {

namespace asio = boost::asio;
using TlsStream = asio::ssl::stream<asio::ip::tcp::socket>;
using TlsContext = std::shared_ptr<asio::ssl::context>;

Result<TlsContext> server_context(const pki::NodeCredentials& credentials);
// Creates a client's TLS context. With an empty `root_pem` it trusts any server: use that only to
// fetch the root CA certificate, and then check that certificate against the join token.
Result<TlsContext> client_context(const std::string& root_pem,
                                  const pki::NodeCredentials* credentials);

// The raw SHA-256 of the peer's verified certificate. Errors: unauthenticated if it presented none.
Result<std::string> peer_digest(TlsStream& stream);

// Makes the kernel detect a dead host after ten seconds of unacknowledged data or keepalives.
Status watch_for_loss(asio::ip::tcp::socket& socket);

// A readable error for a failed handshake or read. `unauthenticated` if the peer rejected our
// certificate.
Error tls_error(const boost::system::error_code& code);

}  // namespace skep::transport
