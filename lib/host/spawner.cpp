// The thread that starts drivers' helper processes and reaps killed ones. The thread never exits.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/spawner.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"

namespace skep::host {
namespace {

bool is_gone(int pidfd) {
  siginfo_t info{};
  return waitid(P_PIDFD, static_cast<id_t>(pidfd), &info, WEXITED | WNOHANG) != 0 ||
         info.si_pid != 0;
}

class Spawner {
 public:
  Spawner() : thread_([this] { serve(); }) {}

  Result<Child> spawn(const ChildPlan& plan) {
    Order order{plan, std::nullopt};
    std::unique_lock lock(mutex_);
    orders_.push_back(&order);
    changed_.notify_all();
    changed_.wait(lock, [&order] { return order.child.has_value(); });
    return std::move(*order.child);
  }

  void reap(int pidfd) {
    const std::lock_guard lock(mutex_);
    dying_.push_back(pidfd);
    changed_.notify_all();
  }

 private:
  struct Order {
    const ChildPlan& plan;
    std::optional<Result<Child>> child;
  };

  // The thread's loop: starts requested processes, and tries to reap killed ones every 100 ms.
  [[noreturn]] void serve() {
    std::unique_lock lock(mutex_);
    for (;;) {
      std::erase_if(dying_, [](int pidfd) { return is_gone(pidfd) && close(pidfd) == 0; });
      if (!orders_.empty()) {
        Order& order = *orders_.front();
        orders_.pop_front();
        lock.unlock();
        Result<Child> child = spawn_child_here(order.plan);
        lock.lock();
        order.child = std::move(child);
        changed_.notify_all();
      } else if (dying_.empty()) {
        changed_.wait(lock);
      } else {
        changed_.wait_for(lock, std::chrono::milliseconds(100));
      }
    }
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Order*> orders_;
  std::vector<int> dying_;  // descriptors of processes that were killed
  std::thread thread_;
};

// The Spawner is never destroyed: if its thread ended, the kernel would kill all helper processes.
Spawner& the_spawner() {
  static auto* const spawner = new Spawner;
  return *spawner;
}

}  // namespace

Result<Child> spawn_child_here(const ChildPlan& plan) {
  os::Result<os::Child> child = os::spawn({.arguments = {plan.program, plan.name},
                                           .input = os::kNullDevice,
                                           .output = plan.output,
                                           .errors = plan.output,
                                           .more_files = {plan.socket, plan.file},
                                           .own_session = true});
  const int pidfd = child ? pidfd_open(child->pid(), 0) : -1;
  if (pidfd >= 0) return Child{child->release(), pidfd};
  const os::Error error = child ? os::Error{errno} : child.error();
  return fail(error.number == ENOENT ? ErrorKind::not_found : ErrorKind::internal,
              "the helper program " + plan.program + " can't be started (" + error.reason() +
                  "); install it again");
}

Result<Child> spawn_child(const ChildPlan& plan) {
  return the_spawner().spawn(plan);
}

void reap_later(int pidfd) {
  if (is_gone(pidfd)) {
    close(pidfd);
  } else {
    the_spawner().reap(pidfd);
  }
}

}  // namespace skep::host
