// The asynchronous read loop and write loop of a TLS connection between nodes, and their shutdown.
//
// Each loop starts an operation only after its previous one has completed. The read loop waits
// until the socket is readable, so an idle connection needs no buffer.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/connection.hpp"

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "daemon/transport/handshake_queue.hpp"

namespace skep::transport {
namespace {

constexpr size_t kWriteBytes = 64 * 1024;  // small frames are joined up to this

}  // namespace

Connection::Connection(std::unique_ptr<TlsSocket> socket, Limits limits)
    : socket_(std::move(socket)),
      limits_(limits),
      reader_(limits.frame_bytes_max),
      stall_(socket_->tcp().get_executor()),
      drained_(socket_->tcp().get_executor()),
      linger_(socket_->tcp().get_executor()) {
  // This timer serves as a condition variable: it never expires, and cancel() wakes its waiters.
  drained_.expires_at(asio::steady_timer::time_point::max());
}

void Connection::start(OnFrame on_frame, OnClosed on_closed) {
  auto listener = std::make_shared<Listener>(std::move(on_frame), std::move(on_closed));
  listener_ = listener;
  read(std::move(listener));
}

void Connection::read(std::shared_ptr<Listener> listener) {
  auto on_ready = [self = shared_from_this(),
                   listener = std::move(listener)](const boost::system::error_code& code) mutable {
    const std::shared_ptr<HandshakeQueue> turns = self->limits_.turns.lock();
    if (!turns || code) return self->take(std::move(listener), code);
    turns->read([self, listener] { self->take(listener, {}); });
  };
  socket_->tcp().async_wait(asio::socket_base::wait_read, std::move(on_ready));
}

void Connection::take(std::shared_ptr<Listener> listener, boost::system::error_code code) {
  if (closed()) return;
  if (!code) code = socket_->receive([this](std::string_view bytes) { reader_.feed(bytes); });
  if (!code) return resume(std::move(listener));
  deliver(*listener);
  Error reason = tls_error(code);
  if (code == asio::error::eof && reader_.in_frame()) {
    reason.message = "the connection was cut in the middle of a frame";
  } else if (code == asio::error::eof) {
    reason = {reason.kind, "the peer closed the connection", ErrorReason::closed_by_peer};
  }
  close(reason);
}

// Delivers the buffered frames to `listener`, then reads more. With the option back_pressure,
// reading resumes only after all queued output has been sent.
void Connection::resume(std::shared_ptr<Listener> listener) {
  deliver(*listener);
  if (closed()) return;
  if (!paused()) return read(std::move(listener));
  drained_.async_wait([self = shared_from_this(),
                       listener = std::move(listener)](const boost::system::error_code&) mutable {
    self->resume(std::move(listener));
  });
}

void Connection::deliver(const Listener& listener) {
  while (!closed() && !paused()) {
    const Result<std::optional<rpc::Frame>> frame = reader_.next();
    if (!frame) {
      close_with_goodbye(frame.error());
      return;
    }
    if (!*frame) return;
    if ((*frame)->has_goodbye()) {
      Error reason = decode_failure((*frame)->goodbye().failure());
      reason.message = "the peer ended the connection: " + reason.message;
      close(reason);
      return;
    }
    listener.on_frame(**frame);
  }
}

void Connection::send(const rpc::Frame& frame) {
  if (closed()) return;
  queue_.push_back(frame_bytes(frame));
  queued_bytes_ += queue_.back().size();
  if (queued_bytes_ > limits_.queue_bytes_max) {
    close(Error{ErrorKind::unavailable, "the peer doesn't read what it is sent"});
    return;
  }
  schedule_write();
}

// Frames sent in one loop iteration are written together. A TLS record and a system call for each
// would cost more than the frames themselves.
void Connection::schedule_write() {
  if (write_scheduled_ || !writing_.empty()) return;
  write_scheduled_ = true;
  asio::post(socket_->tcp().get_executor(), [self = shared_from_this()] {
    self->write_scheduled_ = false;
    if (!self->closed()) self->write();
  });
}

asio::awaitable<Status> Connection::wait_for_room(size_t bytes_max) {
  while (!closed() && queued_bytes_ > bytes_max) {
    boost::system::error_code code;
    co_await drained_.async_wait(asio::redirect_error(asio::use_awaitable, code));
    const asio::cancellation_state state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) {
      co_return fail(ErrorKind::cancelled, "the stream was cancelled");
    }
  }
  if (closed()) co_return fail(reason());
  co_return Status{};
}

asio::awaitable<Status> Connection::send_wait(rpc::Frame frame) {
  SKEP_CO_TRY(co_await wait_for_room());
  send(frame);
  co_return Status{};
}

void Connection::write() {
  if (!writing_.empty() || queue_.empty()) return;
  while (!queue_.empty() &&
         (writing_.empty() || writing_.size() + queue_.front().size() <= kWriteBytes)) {
    if (writing_.empty()) {
      writing_ = std::move(queue_.front());
    } else {
      writing_ += queue_.front();
    }
    queue_.pop_front();
  }
  std::optional<std::string> records = socket_->encrypt(writing_);
  if (!records) {
    asio::post(socket_->tcp().get_executor(),
               [self = shared_from_this()] { self->wrote(asio::error::broken_pipe); });
    return;
  }
  queued_bytes_ += records->size() - writing_.size();
  writing_ = std::move(*records);
  const uint64_t number = ++writes_;
  stall_.expires_after(kStall);
  stall_.async_wait([self = shared_from_this(), number](const boost::system::error_code& code) {
    if (code || number != self->writes_ || self->writing_.empty()) return;
    self->abort(Error{ErrorKind::unavailable, "the peer hasn't read anything for 20 seconds"});
  });
  asio::async_write(socket_->tcp(), asio::buffer(writing_),
                    [self = shared_from_this()](const boost::system::error_code& code, size_t) {
                      self->wrote(code);
                    });
}

void Connection::wrote(const boost::system::error_code& code) {
  stall_.cancel();
  queued_bytes_ -= std::min(queued_bytes_, writing_.size());
  writing_.clear();
  writing_.shrink_to_fit();
  drained_.cancel();
  if (closed()) {
    if (!saying_goodbye_ || code) return shut();
    if (!queue_.empty()) return write();
    boost::system::error_code ignored;  // the peer may be gone already; the linger ends it anyway
    socket_->tcp().shutdown(asio::ip::tcp::socket::shutdown_send, ignored);
    drain();
    return;
  }
  if (code) {
    // The write has failed. The peer may have said why before it closed the connection, in a TLS
    // alert or a Goodbye frame. That is more informative than "broken pipe", so keep reading for a
    // moment before closing.
    linger_.expires_after(kLinger);
    linger_.async_wait([self = shared_from_this(), code](const boost::system::error_code& late) {
      if (!late) self->close(tls_error(code));
    });
    return;
  }
  write();
}

void Connection::close(const Error& reason) {
  if (closed()) return;
  end(reason);
  shut();
}

void Connection::abort(const Error& reason) {
  if (!closed()) end(reason);
  shut();
}

void Connection::close_with_goodbye(const Error& reason) {
  if (closed()) return;
  if (writing_.empty()) write();  // flush this iteration's frames first
  queue_.clear();
  queued_bytes_ = writing_.size();
  saying_goodbye_ = true;
  rpc::Frame frame;
  encode_failure(reason, frame.mutable_goodbye()->mutable_failure());
  queue_.push_back(frame_bytes(frame));
  queued_bytes_ += queue_.back().size();
  end(reason);
  linger_.expires_after(kLinger);
  linger_.async_wait([self = shared_from_this()](const boost::system::error_code& code) {
    if (!code) self->shut();
  });
  write();
}

// Discards input until the peer closes. Closing a socket with unread bytes would reset it, and the
// peer might lose our Goodbye frame.
void Connection::drain() {
  socket_->tcp().async_wait(asio::socket_base::wait_read,
                            [self = shared_from_this()](const boost::system::error_code& code) {
                              if (code || self->socket_->receive([](std::string_view) {}))
                                return self->shut();
                              self->drain();
                            });
}

void Connection::end(const Error& reason) {
  reason_ = reason;
  drained_.cancel();
  const std::shared_ptr<Listener> listener = listener_.lock();
  if (!listener) return;  // never started
  // Post on_closed instead of calling it, because end() may be running inside a callback of the
  // same listener. Holding `listener` keeps this connection's owner alive until the posted call.
  asio::post(socket_->tcp().get_executor(),
             [self = shared_from_this(), listener] { listener->on_closed(*self->reason_); });
}

void Connection::shut() {
  stall_.cancel();
  linger_.cancel();
  drained_.cancel();
  socket_->close();
}

}  // namespace skep::transport
