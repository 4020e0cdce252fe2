// Starts, cancels and awaits a group's coroutines. The group keeps a list with one cancellation
// signal per coroutine, and removes the signal when the coroutine completes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/coroutine_group.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/dispatch.hpp>
#include <exception>
#include <list>
#include <utility>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"

namespace skep::async {

struct CoroutineGroup::State {
  explicit State(const boost::asio::any_io_executor& on) : loop(on), ended(on) {}

  boost::asio::any_io_executor loop;
  std::list<boost::asio::cancellation_signal> members;
  Signal ended;
  bool cancelled = false;
};

CoroutineGroup::CoroutineGroup(boost::asio::any_io_executor loop)
    : state_(std::make_shared<State>(loop)) {}

CoroutineGroup::~CoroutineGroup() {
  state_->cancelled = true;  // for guard()
}

bool CoroutineGroup::is_cancelled(const State& state) {
  return state.cancelled;
}

void CoroutineGroup::start(boost::asio::awaitable<void> body) {
  if (state_->cancelled) return;
  const auto member = state_->members.emplace(state_->members.end());
  auto finish = [state = state_, member](std::exception_ptr failure) {
    log_unless_cancelled(failure);
    state->members.erase(member);
    if (state->members.empty()) state->ended.notify();
  };
  boost::asio::co_spawn(state_->loop, std::move(body),
                        boost::asio::bind_cancellation_slot(member->slot(), std::move(finish)));
}

void CoroutineGroup::cancel() {
  state_->cancelled = true;
  // While the loop isn't running, Boost 1.81 would post each signal by a raw pointer, which dangles
  // if its coroutine finishes first. On the loop, dispatch() calls the function at once.
  boost::asio::dispatch(state_->loop, [state = state_] {
    // Advance first: a coroutine may finish and leave the list during emit().
    for (auto next = state->members.begin(); next != state->members.end();) {
      const auto member = next++;
      member->emit(boost::asio::cancellation_type::terminal);
    }
  });
}

boost::asio::awaitable<void> CoroutineGroup::done() {
  while (!state_->members.empty()) co_await state_->ended.changed();
}

boost::asio::awaitable<void> CoroutineGroup::done_by(base::MonoTime deadline) {
  while (!state_->members.empty() && base::mono_time() < deadline) {
    co_await state_->ended.changed_within(deadline - base::mono_time());
  }
}

}  // namespace skep::async
