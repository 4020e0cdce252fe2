// Each turn is posted, so that all other ready handlers run between two turns.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/assignment_streams.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>

namespace skep::manager {

namespace asio = boost::asio;

std::shared_ptr<AssignmentStreams> AssignmentStreams::start(asio::io_context& loop,
                                                            const store::View& view) {
  std::shared_ptr<AssignmentStreams> streams(new AssignmentStreams(loop, view));
  streams->wake();
  return streams;
}

void AssignmentStreams::wake() {
  if (std::exchange(posted_, true)) return;
  asio::post(pause_.get_executor(), [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->turn();
  });
}

void AssignmentStreams::turn() {
  posted_ = false;
  const std::optional<std::chrono::milliseconds> pause = pacer_.turn(base::mono_time());
  if (!pause) return;
  if (pause->count() == 0) return wake();
  pause_.expires_after(*pause);
  pause_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
    if (const auto self = weak.lock(); self && !cancelled) self->wake();
  });
}

asio::awaitable<Status> AssignmentStreams::serve(std::shared_ptr<Session> session,
                                                 TopicDigests held, transport::ItemSink& sink) {
  // Closes the stream even if the coroutine is cancelled.
  struct Opened {
    std::weak_ptr<AssignmentStreams> owner;
    StreamId id;
    ~Opened() {
      if (const auto streams = owner.lock()) streams->pacer_.close(id);
    }
  };
  const auto notify = [session] { session->task_signal.notify(); };
  const Opened stream{weak_from_this(), pacer_.open(session->node, std::move(held), notify)};
  while (!session->ended && !sink.closed() && !stream.owner.expired() &&
         pacer_.is_open(stream.id)) {
    if (std::optional<std::string> item = pacer_.take(stream.id)) {
      SKEP_CO_TRY(co_await sink.send(std::move(*item)));
      SKEP_CO_TRY(co_await sink.flushed());
      if (!stream.owner.expired()) pacer_.sent(stream.id);
      continue;
    }
    co_await session->task_signal.changed();
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return Status{};
  }
  if (!session->ended) co_return Status{};
  co_return fail(ErrorKind::precondition, *session->ended);
}

}  // namespace skep::manager
