// Tests that a job that hangs doesn't block the loop, and that its result isn't lost.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/disk_queue.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>

namespace skep::async {

TEST_CASE("each caller gets the result of its own job after the disk has hung") {
  boost::asio::io_context loop;
  std::promise<void> answers;
  DiskQueue disk;
  const auto expect = [&](boost::asio::awaitable<Status> result, const std::string& error) {
    boost::asio::co_spawn(loop, std::move(result), [error](std::exception_ptr, Status done) {
      CHECK_THAT(done ? std::string("none") : done.error().message, Catch::Contains(error));
    });
  };
  const Status submitted = disk.submit([answered = answers.get_future().share()]() -> Status {
    answered.wait();
    return fail(ErrorKind::exhausted, "full");
  });
  CHECK(disk.is_behind());
  expect(disk.confirm(submitted, base::mono_time()), "doesn't answer");
  expect(disk.confirm(submitted), "full");
  expect(disk.run([]() -> Status { throw std::runtime_error("thrown"); }), "thrown");
  expect(disk.run([] { return Status(); }), "none");
  loop.poll();
  answers.set_value();
  loop.run();
  CHECK_FALSE(disk.is_behind());
}

// Regression: on a slow SD card, a burst of writes stalled the loop for longer than a lease.
TEST_CASE("the loop doesn't wait for a long series of jobs that are each just in time") {
  std::promise<void> burst_ends;
  DiskQueue disk;
  const DiskQueue::Job slow = [ended = burst_ends.get_future().share()] {
    ended.wait_for(std::chrono::milliseconds(30));
    return Status();
  };
  for (int i = 0; i < 100; ++i) CHECK(disk.submit(slow));
  CHECK(disk.is_behind());
  burst_ends.set_value();
}

}  // namespace skep::async
