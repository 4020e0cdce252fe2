// Buffering and flow control for an API tunnel, a byte stream between a manager and a node. Each
// direction has a queue of chunks. Small chunks are merged, so a queue's memory stays below twice
// its payload, and many small writes become one message.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/tunnel.hpp"

#include <algorithm>

#include "daemon/base/async/spawn.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::transport {
namespace {

void append_piece(std::deque<std::string>& pieces, std::string_view bytes) {
  if (bytes.empty()) return;
  if (pieces.empty() || pieces.back().size() + bytes.size() > Tunnel::kPieceBytes) {
    pieces.emplace_back();
  }
  pieces.back() += bytes;
}

asio::awaitable<void> carry_locally(std::shared_ptr<Tunnel> from, std::shared_ptr<Tunnel> to) {
  while (const std::optional<std::string> bytes = co_await from->next_message()) {
    rpc::TunnelMessage message;
    const bool taken = message.ParseFromString(*bytes) && to->receive(message);
    SKEP_ASSERT(taken, "a tunnel keeps its own rules");
  }
}

}  // namespace

Error Tunnel::failure() const {
  return {ErrorKind::unavailable, lost_.value_or("the connection was closed")};
}

void Tunnel::widen(size_t bytes) {
  const size_t wider = std::clamp(bytes, window_, kWindowBytes);
  credit_owed_ += wider - window_;
  window_ = wider;
  sendable_.notify();
}

asio::awaitable<Result<std::optional<std::string>>> Tunnel::read(size_t bytes_max) {
  while (inbox_.empty() && !input_ended_ && !closed_ && !lost_) co_await changed_.changed();
  if (closed_ || (inbox_.empty() && !input_ended_)) co_return fail(failure());
  std::optional<std::string> piece;
  if (inbox_.empty()) co_return piece;
  bytes_max = std::min(bytes_max, window_ / 4);  // the reader's own buffers then shrink with it
  if (inbox_.front().size() <= bytes_max) {
    piece = std::move(inbox_.front());
    inbox_.pop_front();
  } else {
    piece = inbox_.front().substr(0, bytes_max);
    inbox_.front().erase(0, bytes_max);
  }
  credit_owed_ += piece->size();
  if (credit_owed_ >= window_ / 4) sendable_.notify();
  co_return piece;
}

asio::awaitable<Status> Tunnel::write(std::string_view bytes) {
  while (!bytes.empty()) {
    while (may_send_ == 0 && !closed_ && !lost_) co_await changed_.changed();
    if (closed_ || lost_) co_return fail(failure());
    const size_t count = std::min(bytes.size(), std::min(may_send_, kPieceBytes));
    append_piece(outbox_, bytes.substr(0, count));
    bytes.remove_prefix(count);
    may_send_ -= count;
    sendable_.notify();
  }
  co_return Status();
}

void Tunnel::end_output() {
  output_ended_ = true;
  sendable_.notify();
}

void Tunnel::close() {
  closed_ = true;
  inbox_.clear();
  changed_.notify();
  sendable_.notify();
}

asio::awaitable<void> Tunnel::wait_until_gone() {
  while (!closed_ && !lost_) co_await changed_.changed();
}

asio::awaitable<std::optional<std::string>> Tunnel::next_message() {
  while (!lost_ && !close_sent_) {
    rpc::TunnelMessage message;
    if (!outbox_.empty()) {
      message.set_data(std::move(outbox_.front()));
      outbox_.pop_front();
    }
    if (credit_owed_ >= window_ / 4) {
      message.set_credit(static_cast<uint32_t>(credit_owed_));
      may_receive_ += std::exchange(credit_owed_, 0);
    }
    if (outbox_.empty()) {
      message.set_output_ended(output_ended_ && !std::exchange(end_sent_, true));
      message.set_closed(closed_);
      close_sent_ = closed_;
    }
    if (message.ByteSizeLong() > 0) {
      message.set_ticket(ticket_);
      co_return message.SerializeAsString();
    }
    co_await sendable_.changed();
  }
  co_return std::nullopt;
}

Status Tunnel::receive(const rpc::TunnelMessage& message) {
  if (closed_ || lost_) return {};
  const size_t room = input_ended_ ? 0 : std::min(may_receive_, kPieceBytes);
  if (message.data().size() > room || message.credit() > kWindowBytes - may_send_) {
    lose("the other end has sent more than it may");
    return fail(ErrorKind::invalid, *lost_);
  }
  append_piece(inbox_, message.data());
  may_receive_ -= message.data().size();
  may_send_ += message.credit();
  if (message.output_ended()) input_ended_ = true;
  if (message.closed()) lose("the connection was closed at the other end");
  changed_.notify();
  return {};
}

void Tunnel::lose(std::string why) {
  if (!lost_) lost_ = std::move(why);
  outbox_.clear();
  changed_.notify();
  sendable_.notify();
}

std::pair<OwnedTunnel, OwnedTunnel> local_tunnel(const asio::any_io_executor& loop) {
  const auto one = std::make_shared<Tunnel>(loop, "");
  const auto other = std::make_shared<Tunnel>(loop, "");
  async::spawn(loop, carry_locally(one, other));
  async::spawn(loop, carry_locally(other, one));
  return {own_tunnel(one), own_tunnel(other)};
}

}  // namespace skep::transport
