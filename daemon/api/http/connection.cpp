// HTTP/1.1 on one socket. This is the only file that uses Beast.
//
// A request body is read completely (up to a limit) before its handler runs, even a file upload.
// Bytes after the body stay in the buffer: they are the next request or, after a hijack, standard
// input. A full disconnect, unlike a half-close, shows as a hang-up that `async_wait(wait_error)`
// reports.
//
// Closing needs care. Closing a socket with unread input resets the connection, and the client gets
// an error at or after the end of the response. Unread input is common: a container program reads
// only one line, or a request is rejected early. So we shut down the sending side first and discard
// input until the client closes too.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/http/connection.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "daemon/api/docker_json/docker_json.hpp"

namespace skep::api {
namespace {

namespace beast = boost::beast;
namespace http = beast::http;
using boost::system::error_code;
using Socket = asio::local::stream_protocol::socket;

constexpr uint64_t kBodyMax = 4 * 1024 * 1024;  // far above the largest spec
// Limit for a cluster snapshot. A million tasks take about half of it.
constexpr uint64_t kRestoreMax = 1024 * 1024 * 1024;
constexpr std::string_view kRestorePath = "/skep/v1/snapshot/restore";
// Same as Go's servers. dockerode puts a service's whole spec into the request line of an update.
constexpr uint32_t kHeaderMax = 1024 * 1024;
constexpr size_t kFieldMax = 60 * 1024;  // per header field stored by Beast
constexpr size_t kRawRead = 32 * 1024;   // one piece of a hijacked stream
// A client that doesn't close after the full response is disconnected after this long.
constexpr std::chrono::seconds kLingerMax{10};

// Beast stores a header field's length in 16 bits, and for a longer field it throws where we can't
// catch it. We need only one field that may be that long, and store it here: dockerode's
// createService(spec) sends the whole spec as its login.
class Parser final : public http::request_parser<http::string_body> {
 public:
  std::optional<std::string> registry_auth;

 private:
  void on_field_impl(http::field name, beast::string_view name_text, beast::string_view value,
                     error_code&) override {
    if (beast::iequals(name_text, "X-Registry-Auth")) {
      if (!value.empty()) registry_auth = std::string(value);
    } else if (name_text.size() <= kFieldMax && value.size() <= kFieldMax) {
      get().insert(name, name_text, value);
    }
  }
};

// Returns the header to store with a service's spec: as sent, or empty if anonymous. An unparseable
// header is passed through and rejected when it is used.
std::string login_of(std::string header) {
  const Result<docker_json::RegistryLogin> login = docker_json::parse_registry_login(header);
  return login && login->anonymous() ? std::string() : header;
}

class HttpConnection final : public Connection, public Exchange {
 public:
  HttpConnection(Socket socket, const Dispatcher& dispatcher, Context& context)
      : socket_(std::move(socket)), dispatcher_(dispatcher), context_(context) {}

  asio::awaitable<void> run() override;
  void close() override {
    error_code ignored;  // closing twice is fine
    socket_.close(ignored);
  }

  asio::awaitable<bool> begin_stream(int status, std::string content_type) override;
  asio::awaitable<bool> write(std::string bytes) override;
  void abort() override { close(); }
  asio::awaitable<bool> hijack(std::string content_type) override;
  asio::awaitable<std::optional<std::string>> read_raw() override;
  asio::awaitable<bool> write_raw(std::string bytes) override;
  asio::awaitable<bool> until_gone(asio::awaitable<void> work) override;
  asio::awaitable<void> until_first_ends(asio::awaitable<void> output,
                                         asio::awaitable<void> input) override;

 private:
  asio::awaitable<bool> serve_one();
  asio::awaitable<bool> read_request(Parser& parser);
  asio::awaitable<void> refuse(const error_code& error);
  asio::awaitable<bool> send(Response response, bool is_head);
  asio::awaitable<void> end_stream();
  asio::awaitable<void> linger();
  asio::awaitable<void> drop_input();
  asio::awaitable<void> wait_until_gone();
  asio::awaitable<void> run_then_wait(asio::awaitable<void> work);

  template <class Message>
  void add_common_headers(Message& message) const;

  Socket socket_;
  beast::flat_buffer buffer_;
  const Dispatcher& dispatcher_;
  Context& context_;

  // State of the current request.
  unsigned http_version_ = 11;
  bool keep_alive_ = true;
  bool upgrade_ = false;
  bool streaming_ = false;
  bool chunked_ = false;
  bool hijacked_ = false;
};

template <class Message>
void HttpConnection::add_common_headers(Message& message) const {
  message.set("Api-Version", kApiVersion);
  message.set("Docker-Experimental", "false");
  message.set("Ostype", "linux");
  message.set("Builder-Version", "1");  // "2" would make clients look for BuildKit
  message.set("Swarm", swarm_header(context_.control.membership()));
  message.set(http::field::server, "skep/" + context_.options.version + " (linux)");
}

asio::awaitable<void> HttpConnection::run() {
  try {
    while (socket_.is_open() && co_await serve_one()) {
    }
  } catch (const boost::system::system_error&) {
    // The socket failed or was closed, so we can't respond.
  }
  co_await linger();
  error_code ignored;  // the peer may have gone first
  socket_.shutdown(Socket::shutdown_both, ignored);
  socket_.close(ignored);
}

asio::awaitable<void> HttpConnection::linger() {
  using namespace asio::experimental::awaitable_operators;
  error_code gone;
  socket_.shutdown(Socket::shutdown_send, gone);
  if (gone) co_return;
  asio::steady_timer limit(socket_.get_executor(), kLingerMax);
  error_code ignored;  // the wait is cancelled when the client closes first
  co_await (drop_input() || limit.async_wait(asio::redirect_error(asio::use_awaitable, ignored)));
}

asio::awaitable<void> HttpConnection::drop_input() {
  std::string dropped(kRawRead, '\0');
  for (error_code ended; !ended;) {
    co_await socket_.async_read_some(asio::buffer(dropped),
                                     asio::redirect_error(asio::use_awaitable, ended));
  }
}

// Returns false if the connection must be closed.
asio::awaitable<bool> HttpConnection::serve_one() {
  Parser parser;
  parser.body_limit(kRestoreMax);  // until the path is known
  parser.header_limit(kHeaderMax);
  if (!co_await read_request(parser)) co_return false;
  http::request<http::string_body>& message = parser.get();
  http_version_ = message.version();
  // An HTTP/1.0 client reads until the connection closes.
  keep_alive_ = message.keep_alive() && http_version_ >= 11;
  upgrade_ = beast::iequals(message[http::field::upgrade], "tcp");
  streaming_ = hijacked_ = false;

  Request request;
  request.method = std::string(message.method_string());
  if (parser.registry_auth) request.registry_auth = login_of(std::move(*parser.registry_auth));
  request.wants_upgrade = upgrade_;
  request.body = std::move(message.body());
  const bool is_head = message.method() == http::verb::head;
  const std::string target(message.target());
  Exchange& exchange = *this;
  Response response = co_await dispatcher_.answer(context_, std::move(request), target, exchange);
  if (hijacked_) co_return false;
  if (streaming_) {
    co_await end_stream();
    co_return keep_alive_;
  }
  if (response.already_sent) co_return false;
  co_return co_await send(std::move(response), is_head) && keep_alive_;
}

asio::awaitable<bool> HttpConnection::read_request(Parser& parser) {
  error_code error;
  co_await http::async_read_header(socket_, buffer_, parser,
                                   asio::redirect_error(asio::use_awaitable, error));
  if (!error && !path_and_query(parser.get().target()).starts_with(kRestorePath)) {
    parser.body_limit(kBodyMax);
    if (parser.content_length().value_or(0) > kBodyMax) error = http::error::body_limit;
  }
  if (!error && beast::iequals(parser.get()[http::field::expect], "100-continue")) {
    const std::string_view go_on = "HTTP/1.1 100 Continue\r\n\r\n";
    co_await asio::async_write(socket_, asio::buffer(go_on),
                               asio::redirect_error(asio::use_awaitable, error));
  }
  if (!error) {
    co_await http::async_read(socket_, buffer_, parser,
                              asio::redirect_error(asio::use_awaitable, error));
  }
  if (!error) co_return true;
  if (error == http::error::end_of_stream || error.category() == asio::error::get_system_category())
    co_return false;
  co_await refuse(error);
  co_return false;
}

asio::awaitable<void> HttpConnection::refuse(const error_code& error) {
  Error told{ErrorKind::invalid, "not an HTTP request: " + error.message()};
  if (error == http::error::body_limit) {
    told = {ErrorKind::too_large, "the request's body is larger than 4 MiB"};
  }
  if (error == http::error::header_limit) {
    told = {ErrorKind::too_large, "the request's header is larger than 1 MiB"};
  }
  keep_alive_ = false;
  Response response = error_response(told);
  co_await send(std::move(response), false);
}

asio::awaitable<bool> HttpConnection::send(Response response, bool is_head) {
  http::response<http::string_body> message(static_cast<http::status>(response.status), 11);
  add_common_headers(message);
  if (!response.content_type.empty()) {
    message.set(http::field::content_type, response.content_type);
  }
  message.keep_alive(keep_alive_);
  const bool bodiless = response.status == 204 || response.status == 304;
  if (!bodiless) message.content_length(is_head ? 0 : response.body.size());
  if (!is_head && !bodiless) message.body() = std::move(response.body);
  error_code error;
  co_await http::async_write(socket_, message, asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<bool> HttpConnection::begin_stream(int status, std::string content_type) {
  http::response<http::empty_body> message(static_cast<http::status>(status), 11);
  add_common_headers(message);
  message.set(http::field::content_type, content_type);
  // HTTP/1.0 has no chunked encoding. Closing the connection ends the response.
  chunked_ = http_version_ >= 11;
  keep_alive_ = keep_alive_ && chunked_;
  message.keep_alive(keep_alive_);
  message.chunked(chunked_);
  streaming_ = true;
  http::response_serializer<http::empty_body> serializer(message);
  error_code error;
  co_await http::async_write_header(socket_, serializer,
                                    asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<bool> HttpConnection::write(std::string bytes) {
  if (bytes.empty()) co_return true;  // an empty chunk would end the stream
  error_code error;
  if (chunked_) {
    const auto chunk = http::make_chunk(asio::buffer(bytes));
    co_await asio::async_write(socket_, chunk, asio::redirect_error(asio::use_awaitable, error));
  } else {
    co_await asio::async_write(socket_, asio::buffer(bytes),
                               asio::redirect_error(asio::use_awaitable, error));
  }
  if (error) keep_alive_ = false;
  co_return !error;
}

asio::awaitable<void> HttpConnection::end_stream() {
  if (!chunked_) co_return;
  error_code error;
  const auto last = http::make_chunk_last();
  co_await asio::async_write(socket_, last, asio::redirect_error(asio::use_awaitable, error));
  if (error) keep_alive_ = false;
}

asio::awaitable<bool> HttpConnection::hijack(std::string content_type) {
  hijacked_ = true;
  keep_alive_ = false;
  http::response<http::empty_body> message(
      upgrade_ ? http::status::switching_protocols : http::status::ok, 11);
  if (upgrade_) {
    message.reason("UPGRADED");
    message.set(http::field::connection, "Upgrade");
    message.set(http::field::upgrade, "tcp");
  }
  message.set(http::field::content_type, content_type);
  add_common_headers(message);
  http::response_serializer<http::empty_body> serializer(message);
  error_code error;
  co_await http::async_write_header(socket_, serializer,
                                    asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<std::optional<std::string>> HttpConnection::read_raw() {
  if (buffer_.size() > 0) {
    const asio::const_buffer left = buffer_.cdata();
    std::string bytes(static_cast<const char*>(left.data()), left.size());
    buffer_.consume(left.size());
    co_return bytes;
  }
  std::string bytes(kRawRead, '\0');
  error_code error;
  const size_t count = co_await socket_.async_read_some(
      asio::buffer(bytes), asio::redirect_error(asio::use_awaitable, error));
  if (error) co_return std::nullopt;
  bytes.resize(count);
  co_return bytes;
}

asio::awaitable<bool> HttpConnection::write_raw(std::string bytes) {
  error_code error;
  co_await asio::async_write(socket_, asio::buffer(bytes),
                             asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<void> HttpConnection::wait_until_gone() {
  error_code error;  // a closed socket is gone too
  co_await socket_.async_wait(Socket::wait_error, asio::redirect_error(asio::use_awaitable, error));
}

asio::awaitable<bool> HttpConnection::until_gone(asio::awaitable<void> work) {
  using namespace asio::experimental::awaitable_operators;
  const auto ended = co_await (std::move(work) || wait_until_gone());
  if (ended.index() != 0) keep_alive_ = false;
  co_return ended.index() == 0;
}

asio::awaitable<void> HttpConnection::run_then_wait(asio::awaitable<void> work) {
  co_await std::move(work);
  co_await wait_until_gone();
}

asio::awaitable<void> HttpConnection::until_first_ends(asio::awaitable<void> output,
                                                       asio::awaitable<void> input) {
  using namespace asio::experimental::awaitable_operators;
  co_await (std::move(output) || run_then_wait(std::move(input)));
}

}  // namespace

std::unique_ptr<Connection> Connection::make(Socket socket, const Dispatcher& dispatcher,
                                             Context& context) {
  return std::make_unique<HttpConnection>(std::move(socket), dispatcher, context);
}

}  // namespace skep::api
