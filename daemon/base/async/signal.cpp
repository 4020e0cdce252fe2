// Implements Signal with one timer per waiter; notify() cancels them all. The Signal and its
// waiters share ownership of the list of timers, so either may be destroyed first.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/signal.hpp"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>

namespace skep::async {
namespace {

class Membership {
 public:
  Membership(std::shared_ptr<std::list<boost::asio::steady_timer*>> list,
             boost::asio::steady_timer* timer)
      : list_(std::move(list)), at_(list_->insert(list_->end(), timer)) {}
  ~Membership() { list_->erase(at_); }
  Membership(const Membership&) = delete;
  Membership& operator=(const Membership&) = delete;

 private:
  std::shared_ptr<std::list<boost::asio::steady_timer*>> list_;
  std::list<boost::asio::steady_timer*>::iterator at_;
};

}  // namespace

Signal::Signal(boost::asio::any_io_executor loop)
    : loop_(std::move(loop)), waiters_(std::make_shared<Waiters>()) {}

void Signal::notify() {
  for (boost::asio::steady_timer* timer : *waiters_) timer->cancel();
}

boost::asio::awaitable<void> Signal::changed() {
  boost::asio::steady_timer timer(loop_, boost::asio::steady_timer::time_point::max());
  const Membership member(waiters_, &timer);
  co_await timer.async_wait(boost::asio::as_tuple(boost::asio::use_awaitable));
}

boost::asio::awaitable<void> Signal::changed_within(std::chrono::nanoseconds limit) {
  boost::asio::steady_timer timer(loop_, limit);
  const Membership member(waiters_, &timer);
  co_await timer.async_wait(boost::asio::as_tuple(boost::asio::use_awaitable));
}

}  // namespace skep::async
