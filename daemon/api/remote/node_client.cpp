// The HTTP/1.1 client with which a manager calls a node's API. Each request has its own connection
// (an API tunnel). Boost.Beast is used only to parse the response.
//
// A worker may be compromised, so its response is untrusted. Headers and chunk-size lines are
// limited in length. Redirects are refused: some clients would follow them, and repeat the request
// with their own rights at any path of the manager that the worker chose.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/remote/node_client.hpp"

#include <fmt/format.h>

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/basic_dynamic_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <limits>
#include <nlohmann/json.hpp>

#include "core/base/printable.hpp"
#include "core/model/limits.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kNodeAnswerLimit{15};  // a node gives up on its drivers after 10 s
constexpr size_t kNodesAskedAtOnce = 128;
constexpr size_t kNodesAskedWithoutDelay = 16;
constexpr std::chrono::milliseconds kAskingInterval{8};  // longer than a handshake
constexpr size_t kReplyLinesMax = 16 * 1024;             // bytes of a header, or of a chunk's line
constexpr size_t kReplyBufferedMax = 256 * 1024;         // bytes of a small body, or of a frame

// How error messages about the node begin: "node HOSTNAME: ", or else "node ID: ".
std::string node_error_prefix(const Context& context, model::NodeId node) {
  const store::View* store = context.control.store();
  const store::Row<model::Node> row = store ? store->node(node) : nullptr;
  const bool named = row && !row->description.hostname.empty();
  return "node " + (named ? row->description.hostname : node.str()) + ": ";
}

template <class T>
asio::awaitable<Result<T>> in_time(asio::awaitable<Result<T>> work, std::string error_prefix) {
  using namespace asio::experimental::awaitable_operators;
  asio::steady_timer deadline(co_await asio::this_coro::executor, kNodeAnswerLimit);
  auto first = co_await (std::move(work) || deadline.async_wait(asio::use_awaitable));
  if (first.index() == 0) co_return std::move(std::get<0>(first));
  co_return fail(ErrorKind::unavailable, error_prefix + "no answer within 15 s");
}

class TunnelReply final : public NodeReply {
 public:
  TunnelReply(std::string error_prefix, size_t window_bytes)
      : error_prefix_(std::move(error_prefix)), window_bytes_(window_bytes) {
    parser_.header_limit(kReplyLinesMax);
    parser_.body_limit(std::numeric_limits<uint64_t>::max());
  }

  // Opens a connection to the API of `node`, sends the request, and reads the response's header.
  // `fields` are extra header lines. If `source` is set, the request's body is streamed from it.
  asio::awaitable<Status> send(Context& context, const Request& asker, model::NodeId node,
                               std::string_view method, std::string_view target,
                               std::string_view fields, std::string_view body,
                               Exchange* source = nullptr);

  int status() const { return static_cast<int>(parser_.get().result_int()); }
  std::string header(std::string_view name) const {
    return std::string(parser_.get()[boost::beast::string_view(name.data(), name.size())]);
  }
  asio::awaitable<Result<std::optional<std::string>>> read() override;
  asio::awaitable<Result<std::string>> read_all(size_t bytes_max) {
    return in_time(read_rest(bytes_max), error_prefix_);
  }
  asio::awaitable<Status> check() override;
  asio::awaitable<Status> write(std::string bytes) override {
    co_return co_await tunnel_->write(bytes);
  }
  void end_input() override { tunnel_->end_output(); }

  // Whether the node has switched from HTTP to raw bytes, as for exec. read() then returns those.
  bool hijacked() const { return status() == 101 || parser_.need_eof(); }
  bool is_small() const {
    return parser_.is_done() || parser_.content_length().value_or(UINT64_MAX) <= kReplyBufferedMax;
  }
  transport::Tunnel& tunnel() { return *tunnel_; }
  tl::unexpected<Error> broken(const std::string& why) const {
    return fail(ErrorKind::unavailable, error_prefix_ + why);
  }

 private:
  asio::awaitable<Status> send_chunks(Exchange& source);
  // Gives the parser the next part of the answer.
  asio::awaitable<Status> advance();
  asio::awaitable<Result<std::string>> read_rest(size_t bytes_max);

  const std::string error_prefix_;
  const size_t window_bytes_;
  transport::OwnedTunnel tunnel_;
  std::string input_;
  size_t parsed_ = 0;  // bytes of input_
  // Parses the node's HTTP response. Beast's string_body is avoided, because it would reserve
  // memory for any Content-Length that the node announces.
  boost::beast::http::response_parser<
      boost::beast::http::basic_dynamic_body<boost::beast::flat_buffer>>
      parser_;
};

asio::awaitable<Status> TunnelReply::send(Context& context, const Request& asker,
                                          model::NodeId node, std::string_view method,
                                          std::string_view target, std::string_view fields,
                                          std::string_view body, Exchange* source) {
  // A node knows no scopes. It would refuse what the grant of host access allows, unless it took the
  // user for an administrator. This manager has checked that the request stays inside the scope.
  model::Principal principal = asker.principal;
  if (const auto scope = std::exchange(principal.scope, nullptr);
      scope && principal.role == Role::deploy && model::is_granted(*scope, model::kHostGrant))
    principal.role = Role::admin;
  Result<transport::OwnedTunnel> opened = co_await context.control.open_tunnel(node, principal);
  if (!opened) co_return fail(opened.error().kind, error_prefix_ + opened.error().message);
  tunnel_ = std::move(*opened);
  tunnel_->widen(window_bytes_);
  parser_.skip(method == "HEAD");
  const std::string length =
      source ? "Transfer-Encoding: chunked" : fmt::format("Content-Length: {}", body.size());
  const std::string head =
      fmt::format("{} {} HTTP/1.1\r\nHost: skep\r\nConnection: close\r\n{}{}\r\n\r\n", method,
                  target, fields, length);
  // Write errors are ignored: the node may have answered already, and if not, the read below fails.
  Status written = co_await tunnel_->write(head);
  if (written) written = co_await tunnel_->write(body);
  if (written && source) SKEP_CO_TRY(co_await send_chunks(*source));
  while (!parser_.is_header_done()) SKEP_CO_TRY(co_await advance());
  const int kind = status() / 100;
  if (kind == 2 || kind == 4 || kind == 5 || status() == 101 || status() == 304) co_return Status();
  co_return broken(fmt::format("it answered with the status {}", status()));
}

// Forwards the client's request body to the node in chunks. A failed write is no error, because a
// node that responds early closes the connection.
asio::awaitable<Status> TunnelReply::send_chunks(Exchange& source) {
  while (true) {
    SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await source.read_body());
    const std::string chunk =
        piece ? fmt::format("{:x}\r\n{}\r\n", piece->size(), *piece) : "0\r\n\r\n";
    const Status written = co_await tunnel_->write(chunk);
    if (!written || !piece) co_return Status();
  }
}

asio::awaitable<Status> TunnelReply::advance() {
  while (true) {
    if (parsed_ < input_.size()) {
      boost::system::error_code error;
      parsed_ += parser_.put(asio::const_buffer(&input_[parsed_], input_.size() - parsed_), error);
      if (!error) co_return Status();
      if (error != boost::beast::http::error::need_more ||
          input_.size() - parsed_ > kReplyLinesMax) {
        co_return broken("its answer isn't HTTP");
      }
    }
    const Result<std::optional<std::string>> more = co_await tunnel_->read();
    if (!more) co_return broken(more.error().message);
    if (!*more) co_return broken("its answer broke off");
    input_.erase(0, std::exchange(parsed_, 0));
    input_ += **more;
  }
}

asio::awaitable<Result<std::optional<std::string>>> TunnelReply::read() {
  std::optional<std::string> piece;
  if (hijacked()) {
    if (parsed_ < input_.size()) {
      piece = input_.substr(std::exchange(parsed_, input_.size()));
      co_return piece;
    }
    Result<std::optional<std::string>> raw = co_await tunnel_->read();
    if (!raw) co_return broken(raw.error().message);
    co_return raw;
  }
  boost::beast::flat_buffer& body = parser_.get().body();
  while (body.size() == 0 && !parser_.is_done()) SKEP_CO_TRY(co_await advance());
  const size_t count = std::min(body.size(), transport::Tunnel::kPieceBytes);
  if (count > 0) piece.emplace(static_cast<const char*>(body.cdata().data()), count);
  body.consume(count);
  co_return piece;
}

asio::awaitable<Result<std::string>> TunnelReply::read_rest(size_t bytes_max) {
  std::string all;
  while (true) {
    SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await read());
    if (!piece) co_return all;
    if (piece->size() > bytes_max - all.size()) {
      co_return fail(ErrorKind::too_large,
                     fmt::format("{}its answer is larger than {} bytes", error_prefix_, bytes_max));
    }
    all += *piece;
  }
}

asio::awaitable<Status> TunnelReply::check() {
  if (status() < 400) co_return Status();
  SKEP_CO_TRY_ASSIGN(const std::string body, co_await read_all(kReplyLinesMax));
  const nlohmann::json json = parse_json(body);
  const auto message = json.find("message");
  const bool told = message != json.end() && message->is_string();
  co_return fail(error_kind_from_http(status()),
                 error_prefix_ + model::printable(told ? message->get<std::string>() : body));
}

// The total size of the complete stdout/stderr frames at the start of `bytes`.
size_t whole_frames_length(std::string_view bytes) {
  size_t whole = 0;
  while (bytes.size() - whole >= 8) {
    size_t length = 0;
    for (const char byte : bytes.substr(whole + 4, 4)) {
      length = length << 8 | static_cast<unsigned char>(byte);
    }
    if (length > bytes.size() - whole - 8) break;
    whole += 8 + length;
  }
  return whole;
}

// Relays exec or attach output from the node to the client. If the node's connection breaks, an
// error frame is sent, because Docker's CLI would take a plain disconnect for success. Only whole
// frames are passed on, so that the error never lands inside a frame.
asio::awaitable<void> relay_output(TunnelReply& reply, Exchange& exchange) {
  const bool has_frames = reply.header("Content-Type") == kMultiplexed;
  std::string held;
  while (true) {
    Result<std::optional<std::string>> piece = co_await reply.read();
    if (piece && !*piece) co_return;
    if (held.size() > kReplyBufferedMax) piece = reply.broken("a frame of its output is too long");
    if (!piece) {
      const std::string& why = piece.error().message;
      std::string last = has_frames ? error_frame(why) : "\r\n" + why + "\r\n";
      co_await exchange.write_raw(std::move(last));
      co_return;
    }
    std::string ready = held.empty() ? std::move(**piece) : std::move(held) + **piece;
    const size_t whole = has_frames ? whole_frames_length(ready) : ready.size();
    held = ready.substr(whole);
    ready.resize(whole);
    if (!co_await exchange.write_raw(std::move(ready))) co_return;
  }
}

// Forwards the client's input to the node. Once the node stops reading, further input is discarded,
// and the connection stays open until the node ends its output.
asio::awaitable<void> relay_input(transport::Tunnel& tunnel, Exchange& exchange) {
  Status written;
  while (const std::optional<std::string> bytes = co_await exchange.read_raw()) {
    if (written) written = co_await tunnel.write(*bytes);
  }
  tunnel.end_output();
}

asio::awaitable<void> relay_body(TunnelReply& reply, Exchange& exchange) {
  while (true) {
    Result<std::optional<std::string>> piece = co_await reply.read();
    if (!piece) exchange.abort();
    if (!piece || !*piece) co_return;
    if (!co_await exchange.write(std::move(**piece))) co_return;
  }
}

asio::awaitable<void> step_through(const std::function<asio::awaitable<void>(size_t)>& step,
                                   size_t& next, size_t count) {
  const base::MonoTime begun = base::mono_time();
  while (next < count) {
    const size_t at = next++;
    co_await wait_to_ask(begun, at);
    co_await step(at);
  }
}

}  // namespace

asio::awaitable<Result<std::unique_ptr<NodeReply>>> ask_node(Context& context, const Request& asker,
                                                             model::NodeId node,
                                                             NodeRequest request) {
  const std::string prefix = node_error_prefix(context, node);
  auto reply = std::make_unique<TunnelReply>(prefix, request.window_bytes);
  asio::awaitable<Status> sending =
      reply->send(context, asker, node, request.method, request.target, "", request.body);
  SKEP_CO_TRY(co_await in_time(std::move(sending), prefix));
  co_return std::unique_ptr<NodeReply>(std::move(reply));
}

asio::awaitable<Result<std::string>> fetch_from_node(Context& context, const Request& asker,
                                                     model::NodeId node, std::string method,
                                                     std::string target, size_t bytes_max,
                                                     NodeInErrors naming) {
  const std::string prefix =
      naming == NodeInErrors::omitted ? "" : node_error_prefix(context, node);
  TunnelReply reply(prefix, transport::Tunnel::kWindowBytes);
  SKEP_CO_TRY(co_await in_time(reply.send(context, asker, node, method, target, "", ""), prefix));
  SKEP_CO_TRY(co_await reply.check());
  co_return co_await reply.read_all(bytes_max);
}

Status may_ask_nodes(size_t count, const std::string& instead) {
  if (count <= model::kNodesAskedMax) return {};
  return fail(ErrorKind::too_large, fmt::format("this would ask {} nodes, and the limit is {}; {}",
                                                count, model::kNodesAskedMax, instead));
}

asio::awaitable<void> wait_to_ask(base::MonoTime begun, size_t index) {
  if (index < kNodesAskedWithoutDelay) co_return;
  const base::MonoTime due =
      begun + kAskingInterval * static_cast<int64_t>(index - kNodesAskedWithoutDelay);
  asio::steady_timer timer(co_await asio::this_coro::executor, due - base::mono_time());
  co_await timer.async_wait(asio::use_awaitable);
}

asio::awaitable<void> for_many_nodes(Context& context, size_t count,
                                     std::function<asio::awaitable<void>(size_t)> step,
                                     std::chrono::seconds limit) {
  async::CoroutineGroup group(context.loop.get_executor());
  size_t next = 0;
  for (size_t i = 0; i < std::min(kNodesAskedAtOnce, count); ++i)
    group.start(step_through(step, next, count));
  co_await group.done_by(base::mono_time() + limit);
  group.cancel();
  co_await group.done();
}

Answer relay_to_node(Context& context, const Request& request, model::NodeId node, std::string path,
                     Exchange& exchange, BodyCheck check) {
  if (request.minor_version) path = fmt::format("/v1.{}{}", *request.minor_version, path);
  if (!request.query_text.empty()) path += "?" + request.query_text;
  std::string fields = request.wants_upgrade ? "Upgrade: tcp\r\n" : "";
  if (request.registry_auth) {
    const bool anonymous = request.registry_auth->empty();  // "e30=" is {} in base64
    fields += "X-Registry-Auth: " + (anonymous ? "e30=" : *request.registry_auth) + "\r\n";
  }
  TunnelReply reply(node_error_prefix(context, node), transport::Tunnel::kWindowBytes);
  asio::awaitable<Status> sending =
      reply.send(context, request, node, request.method, path, fields, request.body,
                 request.streams_body ? &exchange : nullptr);
  SKEP_CO_TRY(co_await while_connected(exchange, std::move(sending)));

  if (std::string stat = reply.header(kPathStatField); !stat.empty()) {
    exchange.set_header(kPathStatField, std::move(stat));
  }
  const std::string type = reply.header("Content-Type");
  if (reply.hijacked()) {
    if (check) co_return reply.broken("its answer has no length");
    if (!co_await exchange.hijack(type)) co_return Response::sent();
    co_await exchange.until_first_ends(relay_output(reply, exchange),
                                       relay_input(reply.tunnel(), exchange));
  } else if (check || reply.is_small()) {
    Response response{.status = reply.status(), .content_type = type};
    SKEP_CO_TRY_ASSIGN(response.body, co_await reply.read_all(kInspectBytesMax));
    if (check && response.status < 400) SKEP_CO_TRY(check(response.body));
    co_return response;
  } else if (co_await exchange.begin_stream(reply.status(), type)) {
    co_await exchange.until_gone(relay_body(reply, exchange));
  }
  co_return Response::sent();
}

}  // namespace skep::api
