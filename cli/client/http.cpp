// Writes requests, and reads responses with Boost.Beast's parser, which does no I/O.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/http.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include <boost/beast/http/basic_parser.hpp>
#include <nlohmann/json.hpp>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

namespace http = boost::beast::http;

constexpr size_t kKeptBodyBytesMax = 256 * 1024 * 1024;  // some 200 000 tasks
constexpr size_t kHeadersMax = 256;
constexpr uint32_t kHeadBytesMax = 100 * 1024;  // also for a chunk's size, and for trailers
constexpr char kBadUpload[] = "the input can't be read, or was silent for minutes";

bool same_name(std::string_view a, std::string_view b) {
  return model::lower_case(a) == model::lower_case(b);
}

const char* name_of(Method method) {
  constexpr const char* kNames[] = {"GET", "HEAD", "POST", "PUT", "DELETE"};  // in Method's order
  return kNames[static_cast<size_t>(method)];
}

// The request's line and its Host header.
std::string start_of_request(std::string_view host, Method method, std::string_view path) {
  std::string head = std::string(name_of(method)) + " ";
  // Escape spaces and unprintable bytes. The path may contain an id chosen by a worker, which could
  // otherwise inject a line break into the HTTP request.
  for (const char c : path) head += c > ' ' && c <= '~' ? std::string(1, c) : url_escape({&c, 1});
  return head + fmt::format(" HTTP/1.1\r\nHost: {}\r\n", host);
}

}  // namespace

class HttpCall::Parser final : public http::basic_parser<false> {
 public:
  Parser() {
    header_limit(kHeadBytesMax);
    body_limit(UINT64_MAX);
  }

  Response response;

 private:
  using Text = boost::beast::string_view;
  using Code = boost::system::error_code;

  void on_response_impl(int status, Text, int, Code&) override { response.status = status; }
  void on_field_impl(http::field, Text name, Text value, Code&) override {
    if (response.headers.size() < kHeadersMax)
      response.headers.push_back({std::string(name), std::string(value)});
  }
  size_t on_body_impl(Text bytes, Code&) override {
    response.body.append(bytes.data(), bytes.size());
    return bytes.size();
  }
  size_t on_chunk_body_impl(uint64_t, Text bytes, Code& code) override {
    return on_body_impl(bytes, code);
  }
  void on_request_impl(http::verb, Text, Text, int, Code&) override {}
  void on_header_impl(Code&) override {}
  void on_body_init_impl(const boost::optional<uint64_t>&, Code&) override {}
  void on_chunk_header_impl(uint64_t, Text, Code&) override {}
  void on_finish_impl(Code&) override {}
};

HttpCall::HttpCall(Connection connection, std::string_view host, Method method,
                   std::string_view path, std::string_view body, const RequestOptions& options)
    : connection_(std::move(connection)),
      parser_(std::make_unique<Parser>()),
      body_(body),
      body_file_(options.body_file),
      body_silence_(options.body_silence),
      on_read_(options.on_read),
      deadline_(deadline_after(options.timeout)) {
  parser_->skip(method == Method::head);
  std::string head = start_of_request(host, method, path);
  bool has_type = false;
  for (const Header& header : options.headers) {
    has_type = has_type || same_name(header.name, "Content-Type");
    head += header.name + ": " + header.value + "\r\n";
  }
  if (!body.empty() && !has_type) head += "Content-Type: application/json\r\n";
  if (body_file_ >= 0) {
    head += "Transfer-Encoding: chunked\r\n";
  } else if (method == Method::post || method == Method::put || !body.empty()) {
    head += fmt::format("Content-Length: {}\r\n", body.size());
  }
  connection_.queue(head + "\r\n");
  if (body.size() <= kPieceBytes) connection_.queue(std::exchange(body_, {}));
}

HttpCall::HttpCall(HttpCall&&) noexcept = default;
HttpCall::~HttpCall() = default;

Response& HttpCall::response() {
  return parser_->response;
}

void HttpCall::append(std::string_view host, Method method, std::string_view path) {
  connection_.queue(start_of_request(host, method, path) + "\r\n");
}

void HttpCall::next(std::chrono::milliseconds timeout) {
  parser_ = std::make_unique<Parser>();
  deadline_ = deadline_after(timeout);
}

bool HttpCall::has_next() const {
  return parser_->is_done() && parser_->keep_alive();
}

bool HttpCall::is_reusable() const {
  return has_next() && body_.empty() && body_file_ < 0 && connection_.wants_more() &&
         !connection_.has_ended();
}

// Waits until some of the request has been sent, or some of the response has arrived.
Status HttpCall::transfer() {
  if (connection_.wants_more()) {
    connection_.queue(body_.substr(0, kPieceBytes));
    body_.remove_prefix(std::min(body_.size(), kPieceBytes));
  }
  if (body_file_ < 0 || !connection_.wants_more()) return connection_.advance(deadline_);
  pollfd input[] = {{body_file_, POLLIN, 0}};
  const Deadline silence = deadline_after(body_silence_);
  SKEP_TRY(connection_.advance(std::min(deadline_, silence), input));
  if (input[0].revents == 0)
    return Deadline::clock::now() < silence ? Status() : fail(ErrorKind::invalid, kBadUpload);
  char piece[kPieceBytes];
  const ssize_t got = ::read(body_file_, piece, sizeof piece);
  if (got < 0) return errno == EINTR ? Status() : fail(ErrorKind::invalid, kBadUpload);
  connection_.queue(fmt::format("{:x}\r\n", got));
  connection_.queue({piece, static_cast<size_t>(got)});
  connection_.queue("\r\n");
  if (got == 0) body_file_ = -1;
  if (on_read_) on_read_(static_cast<size_t>(got));
  return {};
}

Status HttpCall::parse_or_wait() {
  std::string& bytes = connection_.received();
  boost::system::error_code error = http::error::need_more;
  if (!bytes.empty())
    bytes.erase(0, parser_->put(boost::asio::const_buffer(bytes.data(), bytes.size()), error));
  if (!error) return {};
  if (error != http::error::need_more || bytes.size() > kHeadBytesMax)
    return fail(ErrorKind::unavailable,
                "the answer isn't HTTP: " + model::printable(bytes.substr(0, 40)));
  if (!connection_.has_ended()) return transfer();
  if (parser_->is_header_done()) parser_->put_eof(error);
  return error ? fail(ErrorKind::unavailable, "it closed before the answer was complete")
               : Status();
}

Status HttpCall::read_head() {
  while (!parser_->is_header_done()) SKEP_TRY(parse_or_wait());
  return {};
}

Status HttpCall::read_all(const ChunkSink& sink) {
  SKEP_TRY(read_head());
  std::string& body = response().body;
  while (!parser_->is_done()) {
    SKEP_TRY(parse_or_wait());
    if (sink && response().status / 100 == 2 && !body.empty()) {
      const bool wants_more = sink(body);
      body.clear();
      if (!wants_more) break;
    }
    if (body.size() > kKeptBodyBytesMax)
      return fail(ErrorKind::too_large,
                  fmt::format("the answer is larger than {} bytes; ask for less, as with --filter",
                              kKeptBodyBytesMax));
  }
  return {};
}

std::optional<std::string_view> Response::header(std::string_view name) const {
  for (const Header& header : headers) {
    if (same_name(header.name, name)) return header.value;
  }
  return std::nullopt;
}

// Docker's daemon tells these errors apart only by their words.
static ErrorReason reason_of_dockerd(const std::string& message) {
  constexpr std::pair<const char*, ErrorReason> kPhrases[] = {
      {"No such image", ErrorReason::no_such_image},
      {"not a swarm manager", ErrorReason::not_a_manager},
      {"volume is in use - [", ErrorReason::volume_in_use},
      {"executable file not found", ErrorReason::command_not_found}};
  for (const auto& [words, reason] : kPhrases) {
    if (message.find(words) != std::string::npos) return reason;
  }
  return ErrorReason::none;
}

Status success_of(const Response& response) {
  if (response.status < 400) return {};
  const nlohmann::json body = parse_json(response.body);
  std::string message;
  if (body.is_object() && body.contains("message") && body["message"].is_string()) {
    message = body["message"].get<std::string>();
  }
  if (message.empty()) message = std::string(model::trimmed(response.body.substr(0, 400)));
  if (message.empty()) {
    message = "the daemon answered with HTTP status " + std::to_string(response.status);
  }
  ErrorReason reason = ErrorReason::none;
  if (body.is_object() && body.contains("reason") && body["reason"].is_string()) {
    reason = reason_named(body["reason"].get<std::string>());
  } else if (response.header("Server").value_or("").starts_with("Docker/")) {
    reason = reason_of_dockerd(message);
  }
  return fail(error_kind_from_http(response.status), std::move(message), reason);
}

}  // namespace skep::cli
