// Reads and writes the frames of a NodeCall.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/remote/node_call.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>

#include "core/base/text.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/within.hpp"

namespace skep::api {
namespace {

constexpr size_t kCallFrameHeadBytes = 8;
constexpr size_t kCallFrameBytesMax = 1 << 20;
constexpr char kProgressStream = 0, kBytesStream = 1;
constexpr std::chrono::seconds kHangUpWait{10};

// Closing a connection with unread input could lose the outcome.
asio::awaitable<bool> await_hang_up(Exchange& exchange) {
  while (true) {
    const std::optional<std::string> piece = co_await exchange.read_raw();
    if (!piece) co_return true;
  }
}

tl::unexpected<Error> malformed_answer() {
  return fail(ErrorKind::invalid, "its answer is malformed");
}

}  // namespace

asio::awaitable<Status> NodeCall::open(Context& context, model::NodeId node, std::string path,
                                       std::string body) {
  const Request asker = Request::routine();
  const NodeRequest request{"POST", std::move(path), std::move(body)};
  SKEP_CO_TRY_ASSIGN(reply_, co_await ask_node(context, asker, node, request));
  co_return co_await reply_->check();
}

asio::awaitable<Result<NodeCall::Frame>> NodeCall::next_frame() {
  while (true) {
    size_t size = 0;
    const bool has_head = input_.size() >= kCallFrameHeadBytes;
    for (size_t at = 4; has_head && at < kCallFrameHeadBytes; ++at)
      size = size << 8 | static_cast<uint8_t>(input_[at]);
    if (has_head && (size == 0 || size > kCallFrameBytesMax)) co_return malformed_answer();
    if (input_.size() < kCallFrameHeadBytes + size) {
      const auto more = co_await reply_->read();
      if (!more || !*more)
        co_return fail(ErrorKind::unavailable, "the connection to that node was lost");
      input_ += **more;
      continue;
    }
    const char stream = input_[0];
    Frame frame{stream != kBytesStream, input_.substr(kCallFrameHeadBytes, size)};
    input_.erase(0, kCallFrameHeadBytes + size);
    if (stream != kProgressStream) co_return frame;
    const std::optional<uint64_t> amount = model::parse_number<uint64_t>(frame.payload);
    if (!amount) co_return malformed_answer();
    if (on_progress) on_progress(*amount);
  }
}

asio::awaitable<Result<std::string>> NodeCall::finish() {
  SKEP_CO_TRY_ASSIGN(Frame frame, co_await next_frame());
  if (!frame.is_outcome) co_return malformed_answer();
  co_return std::move(frame.payload);
}

// Returns only if the sender has failed. Otherwise it waits to be cancelled by the receiver's outcome.
asio::awaitable<void> NodeCall::pump(NodeCall& receiver, const Relay& relay) {
  for (Status taken; taken;) {  // if it isn't, the receiver says why
    Result<Frame> frame = co_await next_frame();
    if (!frame || frame->is_outcome) {
      if (!relay.has_sent(frame.map([](const Frame& last) { return last.payload; }))) co_return;
      receiver.reply_->end_input();
      break;
    }
    taken = co_await receiver.reply_->write(std::move(frame->payload));
    relay.on_piece();
  }
  // The receiver's outcome cancels this wait: see relay_to().
  while (true) co_await async::sleep_for(std::chrono::hours(1));
}

asio::awaitable<std::optional<Result<std::string>>> NodeCall::relay_to(NodeCall& receiver,
                                                                       const Relay& relay) {
  using asio::experimental::awaitable_operators::operator||;
  auto first = co_await (pump(receiver, relay) || receiver.finish());
  if (first.index() == 0) co_return std::nullopt;
  co_return std::move(std::get<1>(first));
}

asio::awaitable<bool> send_progress(Exchange& exchange, uint64_t amount) {
  std::string frame = framed(/*is_stderr=*/false, std::to_string(amount));
  frame[0] = kProgressStream;
  return exchange.write_raw(std::move(frame));
}

asio::awaitable<void> send_outcome(Exchange& exchange, std::string outcome) {
  co_await async::within(kHangUpWait, exchange.write_raw(framed(/*is_stderr=*/true, outcome)));
  co_await async::within(kHangUpWait, await_hang_up(exchange));
}

}  // namespace skep::api
