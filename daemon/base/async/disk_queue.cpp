// Hands jobs to the queue's thread. Coroutines poll for a late result, so the thread never touches
// the event loop, and a waiting coroutine can be cancelled.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/disk_queue.hpp"

#include <boost/asio/post.hpp>
#include <tuple>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::async {
namespace {

constexpr std::chrono::milliseconds kDiskPatience{100};  // far below a heartbeat's deadline
constexpr std::chrono::milliseconds kDiskWaitPerSecondMax{200};
constexpr std::chrono::milliseconds kDiskPollPause{20};
constexpr size_t kDiskJobsMax = 10'000;  // each holds a row of a few kilobytes

boost::asio::awaitable<Status> result_of(std::shared_future<Status> late, Status submitted,
                                         base::MonoTime deadline) {
  if (!submitted || !late.valid()) co_return submitted;
  while (late.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    if (base::mono_time() >= deadline)
      co_return fail(ErrorKind::internal, "the disk that holds skep's data doesn't answer");
    co_await sleep_for(kDiskPollPause);
  }
  co_return late.get();
}

}  // namespace

bool DiskQueue::ends_in_time() {
  const base::MonoTime now = base::mono_time();
  if (now - second_began_ >= std::chrono::seconds(1)) {
    second_began_ = now;
    waited_ = {};
  }
  if (waited_ >= kDiskWaitPerSecondMax) return false;
  const bool ended = late_.wait_for(kDiskPatience) == std::future_status::ready;
  waited_ += base::mono_time() - now;
  return ended;
}

Status DiskQueue::submit(Job job) {
  if (unfinished_ >= kDiskJobsMax)
    return fail(ErrorKind::unavailable, "too many writes are waiting for the disk");
  const bool was_behind = unfinished_++ > 0;
  if (!was_behind) job_began_ = base::mono_time();
  const auto result = std::make_shared<std::promise<Status>>();
  late_ = result->get_future().share();
  boost::asio::post(thread_, [this, result, work = std::move(job)] {
    job_began_ = base::mono_time();
    Status done = call_catching(work);
    --unfinished_;
    result->set_value(std::move(done));
  });
  if (!was_behind && ends_in_time()) return std::exchange(late_, {}).get();
  boost::asio::post(thread_, [late = late_] {
    if (!late.get()) base::log_warning("node", late.get().error().message);
  });
  return {};
}

boost::asio::awaitable<Status> DiskQueue::confirm(Status submitted, base::MonoTime deadline) const {
  return result_of(late_, std::move(submitted), deadline);
}

boost::asio::awaitable<void> DiskQueue::caught_up() const {
  if (is_behind()) std::ignore = co_await confirm(Status());
}

void DiskQueue::drain() const {
  if (late_.valid()) late_.wait();
}

bool DiskQueue::hangs_for(std::chrono::seconds time) const {
  return is_behind() && base::mono_time() - job_began_.load() >= time;
}

}  // namespace skep::async
