// Serves HTTP/1.1 on one connection. Boost.Beast is used only to parse and print.
//
// A request is routed and its permission is checked as soon as its header is complete. Only then is
// the body read, usually in full before the handler runs; handlers for archives stream it instead.
// Bytes after the body stay buffered: they are the next request or, for exec and attach, stdin.
//
// Closing needs care. Closing a socket with unread input resets the connection, and the client gets
// an error at or after the end of the response. Unread input is common: a container program reads
// only one line, or a request is rejected early. So we shut down the sending side first and discard
// input until the client closes too.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/server/connection.hpp"

#include <fmt/format.h>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>
#include <limits>
#include <sstream>
#include <utility>

#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/http/stream_exchange.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

namespace beast = boost::beast;
namespace http = beast::http;
using boost::system::error_code;

// The size limit for a request's header, as in Go's servers. It must be large because the client
// library dockerode puts a service's whole spec into the URL of an update.
constexpr uint32_t kHeaderMax = 1024 * 1024;
// If the client has the read-only role, a request's header and its body are each limited to this
// size. The limit is small because an internet-facing task may have that role, and could open a
// thousand connections.
constexpr uint32_t kReaderBytesMax = 64 * 1024;
constexpr size_t kFieldMax = 60 * 1024;  // per header field stored by Beast
// How long an idle connection stays open. It is long, because closing can race with a new request.
constexpr std::chrono::minutes kIdleMax{10};
// For a body with the query `slow=1`: it comes from a repository, whose link may stall for minutes.
constexpr std::chrono::minutes kSlowBodySilenceMax{15};

// A request parser that survives huge header fields. Beast stores a field's length in 16 bits, and
// throws on a longer one where we can't catch it. So such fields are dropped, and X-Registry-Auth
// is stored here: the client library dockerode may send a service's whole spec in that field.
class Parser final : public http::request_parser<http::string_body> {
 public:
  std::optional<std::string> registry_auth;

 private:
  // Does nothing, on purpose. Beast's version reserves memory for the whole Content-Length, even if
  // we read the body in pieces.
  void on_body_init_impl(const boost::optional<uint64_t>&, error_code&) override {}
  void on_field_impl(http::field name, beast::string_view name_text, beast::string_view value,
                     error_code&) override {
    if (beast::iequals(name_text, "X-Registry-Auth")) {
      if (!value.empty()) registry_auth = std::string(value);
    } else if (name_text.size() <= kFieldMax && value.size() <= kFieldMax) {
      get().insert(name, name_text, value);
    }
  }
};

// Returns the X-Registry-Auth value to store with a service's spec: as sent, or empty if it is
// anonymous. An unparseable value is passed through, and rejected when it is used.
std::string login_of(std::string header) {
  const Result<docker_json::RegistryLogin> login = docker_json::parse_registry_login(header);
  return login && login->anonymous() ? std::string() : header;
}

void copy_browser_fields(const http::fields& fields, Request& request) {
  request.host = std::string(fields[http::field::host]);
  request.origin = std::string(fields[http::field::origin]);
  const beast::string_view bearer = "Bearer ";
  const beast::string_view authorization = fields[http::field::authorization];
  if (beast::iequals(authorization.substr(0, bearer.size()), bearer)) {
    request.bearer_token = std::string(authorization.substr(bearer.size()));
  }
  if (beast::iequals(fields[http::field::upgrade], "websocket") &&
      fields[http::field::sec_websocket_version] == "13") {
    request.websocket_key = std::string(fields[http::field::sec_websocket_key]);
  }
}

Error larger_than(std::string_view part, uint64_t bytes_max) {
  const bool is_small = bytes_max < (1 << 20);
  return {ErrorKind::too_large,
          fmt::format("the request's {} is larger than {} {}", part,
                      bytes_max >> (is_small ? 10 : 20), is_small ? "KiB" : "MiB")};
}

Error parse_error(const error_code& error, uint32_t header_max) {
  if (error == http::error::header_limit) return larger_than("header", header_max);
  if (error == http::error::partial_message) {
    return {ErrorKind::invalid, "the rest of the request didn't arrive"};
  }
  return {ErrorKind::invalid, "not an HTTP request: " + error.message()};
}

class HttpConnection final : public Connection, public StreamExchange {
 public:
  HttpConnection(std::unique_ptr<Stream> stream, model::Principal principal, const Router& router,
                 Context& context)
      : StreamExchange(*stream),
        stream_(std::move(stream)),
        principal_(std::move(principal)),
        router_(router),
        context_(context) {}

  asio::awaitable<void> run() override;
  void close() override { stream_->close(); }

  asio::awaitable<Result<std::optional<std::string>>> read_body() override;
  void set_header(std::string name, std::string value) override {
    fields_[std::move(name)] = std::move(value);
  }
  asio::awaitable<bool> begin_stream(int status, std::string content_type) override;
  asio::awaitable<bool> write(std::string bytes) override;
  asio::awaitable<bool> hijack(std::string content_type) override;
  asio::awaitable<std::optional<std::string>> read_raw() override;
  asio::awaitable<bool> write_raw(std::string bytes) override;

 private:
  asio::awaitable<bool> serve_one();
  enum class Part : uint8_t { header, piece_of_body, body };
  asio::awaitable<error_code> read_part(Parser& parser, Part part);
  asio::awaitable<Status> read_whole_body(Parser& parser, uint64_t bytes_max);
  // Whether the connection can serve another request. It can't for HTTP/1.0, whose clients read
  // until it closes, or if an unread body precedes the next request.
  bool keeps_alive() const { return keep_alive_ && parser_->is_done(); }
  asio::awaitable<bool> send(Response response);
  std::string head_text(http::response<http::empty_body>& message) const;

  const std::unique_ptr<Stream> stream_;
  const model::Principal principal_;
  const uint32_t header_max_ = principal_.role == Role::read ? kReaderBytesMax : kHeaderMax;
  beast::flat_buffer buffer_;
  const Router& router_;
  Context& context_;

  // State of the current request.
  std::optional<Parser> parser_;
  std::map<std::string, std::string> fields_;  // of the response
  unsigned http_version_ = 11;
  bool expects_continue_ = false;
  std::chrono::nanoseconds silence_max_{};
  bool keep_alive_ = true;
  bool upgrade_ = false;
  bool is_head_ = false;
  bool streaming_ = false;
  bool chunked_ = false;
  bool hijacked_ = false;
};

// Adds the headers that all responses share, and returns the status line and headers as text.
std::string HttpConnection::head_text(http::response<http::empty_body>& message) const {
  message.set("Api-Version", kApiVersion);
  message.set("Docker-Experimental", "false");
  message.set("Ostype", "linux");
  message.set("Builder-Version", "1");  // "2" would make clients look for BuildKit
  message.set("Swarm", swarm_header(context_.control.membership()));
  message.set(http::field::server, "skep/" + context_.options.version + " (linux)");
  for (const auto& [name, value] : fields_) message.set(name, value);
  std::ostringstream text;
  text << message.base();
  return text.str();
}

asio::awaitable<void> HttpConnection::run() {
  using namespace asio::experimental::awaitable_operators;
  try {
    while (stream_->is_open() && co_await serve_one()) {
    }
  } catch (const boost::system::system_error&) {
    // The stream failed or was closed, so we can't respond.
  }
  if (stream_->is_open()) co_await (stream_->linger() || async::sleep_for(kLingerMax));
  stream_->close();
}

// Reads and answers one request. Returns false if the connection must be closed.
asio::awaitable<bool> HttpConnection::serve_one() {
  Parser& parser = parser_.emplace();
  fields_ = router_.response_fields();
  parser.body_limit(std::numeric_limits<uint64_t>::max());  // until the route is known
  parser.header_limit(header_max_);
  is_head_ = keep_alive_ = expects_continue_ = streaming_ = hijacked_ = false;
  silence_max_ = context_.options.silence_max;
  const error_code failure = co_await read_part(parser, Part::header);
  if (failure == http::error::end_of_stream) co_return false;
  if (failure) co_return co_await send(error_response(parse_error(failure, header_max_)));
  http::request<http::string_body>& message = parser.get();
  http_version_ = message.version();
  upgrade_ = beast::iequals(message[http::field::upgrade], "tcp");
  is_head_ = message.method() == http::verb::head;
  keep_alive_ = message.keep_alive() && http_version_ >= 11;
  expects_continue_ = beast::iequals(message[http::field::expect], "100-continue");

  Request request;
  request.principal = principal_;
  request.method = std::string(message.method_string());
  request.wants_upgrade = upgrade_;
  copy_browser_fields(message, request);
  const std::string target(message.target());
  const Result<const Route*> route = router_.admit(request, target);
  Status admitted;
  if (!route) {
    admitted = fail(route.error());
  } else if ((*route)->body_max == kStreamedBody) {
    request.streams_body = true;
    if (request.principal.role == Role::admin && request.query_flag("slow"))
      silence_max_ = kSlowBodySilenceMax;
  } else {
    const uint64_t role_max = request.principal.role == Role::read ? kReaderBytesMax : UINT64_MAX;
    admitted = co_await read_whole_body(parser, std::min(role_max, (*route)->body_max));
  }
  if (!admitted) co_return co_await send(error_response(admitted.error()));

  if (parser.registry_auth) request.registry_auth = login_of(std::move(*parser.registry_auth));
  request.body = std::exchange(message.body(), std::string());
  Exchange& exchange = *this;
  Response response = co_await run_handler(**route, context_, request, exchange);
  if (hijacked_) co_return false;
  if (streaming_ && response.status >= 400) {
    if (stream_->is_open() && response.status != info(ErrorKind::cancelled).http_status) {
      base::log_warning("api", "the answer to " + request.path + " broke off: " + response.body);
    }
    co_return false;
  }
  if (streaming_) {
    if (chunked_) co_await write_raw("0\r\n\r\n");
    co_return keeps_alive();
  }
  if (response.already_sent) co_return false;
  co_return co_await send(std::move(response));
}

// Feeds the parser until `part` is complete. Returns end_of_stream if no request has begun.
asio::awaitable<error_code> HttpConnection::read_part(Parser& parser, Part part) {
  using namespace asio::experimental::awaitable_operators;
  size_t header_bytes = 0;  // that the parser has taken
  if (std::exchange(expects_continue_, false)) {
    co_await stream_->write("HTTP/1.1 100 Continue\r\n\r\n");  // if it fails, so does the read
  }
  while (!(part == Part::header ? parser.is_header_done() : parser.is_done())) {
    if (part == Part::piece_of_body && !parser.get().body().empty()) break;
    if (buffer_.size() > 0) {
      error_code error;
      const size_t taken = parser.put(buffer_.cdata(), error);
      buffer_.consume(taken);
      if (part == Part::header) header_bytes += taken;
      if (!error) continue;
      if (error != http::error::need_more) co_return error;
      // Bound the buffer here: Beast doesn't limit chunk-size lines, trailers or trickled headers.
      if (header_bytes + buffer_.size() > header_max_)
        co_return error_code(http::error::header_limit);
    }
    asio::steady_timer deadline(context_.loop, kIdleMax);
    if (parser.got_some()) deadline.expires_after(silence_max_);
    const asio::mutable_buffer room = buffer_.prepare(kReadBytes);
    const auto read =
        co_await (stream_->read_some(room) || deadline.async_wait(asio::use_awaitable));
    if (read.index() != 0 || std::get<0>(read) == 0) {
      co_return error_code(parser.got_some() ? http::error::partial_message
                                             : http::error::end_of_stream);
    }
    buffer_.commit(std::get<0>(read));
  }
  co_return error_code();
}

asio::awaitable<Status> HttpConnection::read_whole_body(Parser& parser, uint64_t bytes_max) {
  parser.body_limit(bytes_max);
  error_code error = http::error::body_limit;
  if (parser.content_length().value_or(0) <= bytes_max) {
    parser.get().body().reserve(parser.content_length().value_or(0));
    error = co_await read_part(parser, Part::body);
  }
  if (error == http::error::body_limit) co_return fail(larger_than("body", bytes_max));
  if (error) co_return fail(parse_error(error, header_max_));
  co_return Status();
}

asio::awaitable<Result<std::optional<std::string>>> HttpConnection::read_body() {
  const error_code error = co_await read_part(*parser_, Part::piece_of_body);
  if (error) co_return fail(parse_error(error, header_max_));
  std::optional<std::string> piece;
  std::string& body = parser_->get().body();
  if (!body.empty()) piece = std::exchange(body, std::string());
  co_return piece;
}

// Sends a complete response. Returns false if the connection must be closed.
asio::awaitable<bool> HttpConnection::send(Response response) {
  http::response<http::empty_body> message(static_cast<http::status>(response.status), 11);
  if (!response.content_type.empty()) {
    message.set(http::field::content_type, response.content_type);
  }
  message.keep_alive(keeps_alive());
  const bool bodiless = response.status == 204 || response.status == 304;
  if (is_head_ || bodiless) response.body.clear();
  if (!bodiless) message.content_length(response.body.size());
  std::string first = head_text(message);
  // Send the header and the body's start in one write, and the rest of a large body without a copy.
  std::string_view rest = response.body;
  first += rest.substr(0, kReadBytes);
  rest.remove_prefix(std::min(rest.size(), kReadBytes));
  bool sent = co_await stream_->write(first);
  if (sent && !rest.empty()) sent = co_await stream_->write(rest);
  co_return (sent && keeps_alive());
}

asio::awaitable<bool> HttpConnection::begin_stream(int status, std::string content_type) {
  if (streaming_) co_return true;
  http::response<http::empty_body> message(static_cast<http::status>(status), 11);
  message.set(http::field::content_type, content_type);
  // HTTP/1.0 has no chunked encoding. Closing the connection ends the response.
  chunked_ = http_version_ >= 11;
  keep_alive_ = keeps_alive();
  message.keep_alive(keep_alive_);
  message.chunked(chunked_);
  streaming_ = true;
  expects_continue_ = false;
  co_return co_await write_raw(head_text(message));
}

asio::awaitable<bool> HttpConnection::write(std::string bytes) {
  if (bytes.empty()) co_return true;  // an empty chunk would end the stream
  if (chunked_) bytes = fmt::format("{:x}\r\n{}\r\n", bytes.size(), bytes);
  co_return co_await write_raw(std::move(bytes));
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
  co_return co_await write_raw(head_text(message));
}

asio::awaitable<std::optional<std::string>> HttpConnection::read_raw() {
  if (buffer_.size() > 0) {
    const asio::const_buffer left = buffer_.cdata();
    std::string bytes(static_cast<const char*>(left.data()), left.size());
    buffer_.consume(left.size());
    co_return bytes;
  }
  co_return co_await StreamExchange::read_raw();
}

asio::awaitable<bool> HttpConnection::write_raw(std::string bytes) {
  const bool sent = co_await stream_->write(bytes);
  if (!sent) keep_alive_ = false;
  co_return sent;
}

}  // namespace

std::unique_ptr<Connection> Connection::make(std::unique_ptr<Stream> stream,
                                             model::Principal principal, const Router& router,
                                             Context& context) {
  return std::make_unique<HttpConnection>(std::move(stream), std::move(principal), router, context);
}

}  // namespace skep::api
