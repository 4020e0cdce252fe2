// Each call has its own event loop, which ends at the deadline whatever the peer does.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/challenge.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/ssl.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

namespace skep::https {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using Reply = http::response<http::string_body>;

constexpr std::chrono::seconds kChallengeWait{3};
constexpr char kChallengePath[] = "/.well-known/acme-challenge/skep";

// `body` becomes empty as soon as the peer has sent anything. Throws if it sends nothing.
template <class Stream>
asio::awaitable<Reply> request_challenge(Stream& stream, const std::string& host,
                                         std::optional<std::string>& body) {
  http::request<http::empty_body> request(http::verb::get, kChallengePath, 11);
  request.set(http::field::host, host);
  request.set(http::field::user_agent,
              "skep");  // a CDN may take a request without one for a robot's
  co_await http::async_write(stream, request, asio::use_awaitable);
  boost::beast::flat_buffer buffer;
  buffer.commit(co_await stream.async_read_some(buffer.prepare(1), asio::use_awaitable));
  body.emplace();
  // A server may end TLS without the closing message, after a whole answer.
  http::response_parser<http::string_body> parser;
  boost::system::error_code cut_short;
  co_await http::async_read(stream, buffer, parser,
                            asio::redirect_error(asio::use_awaitable, cut_short));
  body = parser.get().body();
  co_return parser.release();
}

asio::awaitable<void> follow_challenge(const std::string& host, const std::string& address,
                                       std::optional<std::string>& body) {
  const auto loop = co_await asio::this_coro::executor;
  asio::ip::tcp::endpoint peer(asio::ip::make_address(address), 80);
  asio::ip::tcp::socket plain(loop);
  co_await plain.async_connect(peer, asio::use_awaitable);
  const Reply reply = co_await request_challenge(plain, host, body);
  const std::string location(reply[http::field::location]);
  if (location != "https://" + host + kChallengePath &&
      location != "https://" + host + ":443" + kChallengePath)
    co_return;
  asio::ssl::context settings(asio::ssl::context::tls_client);
  asio::ssl::stream<asio::ip::tcp::socket> secure(loop, settings);
  SSL_ctrl(secure.native_handle(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
           const_cast<char*>(host.c_str()));
  peer.port(443);
  co_await secure.next_layer().async_connect(peer, asio::use_awaitable);
  co_await secure.async_handshake(asio::ssl::stream_base::client, asio::use_awaitable);
  co_await request_challenge(secure, host, body);
}

}  // namespace

std::optional<std::string> fetch_challenge(const std::string& host, const std::string& address) {
  std::optional<std::string> body;
  asio::io_context loop;
  // A failure needs no report: `body` says how far the exchange got.
  asio::co_spawn(loop, follow_challenge(host, address, body), [](const std::exception_ptr&) {});
  loop.run_for(kChallengeWait);
  return body;
}

}  // namespace skep::https
