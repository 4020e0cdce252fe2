// The queue of events, and the functions of the C library that lead to it.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/machines.hpp"

#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

namespace skep::sim::cluster {
namespace {

using namespace std::chrono_literals;

// What the clocks show when a run begins.
constexpr Time kFirstMonotonic = 1h;
constexpr Time kFirstWall = 1'900'000'000s;

// Global, because the C library's functions take no context.
Machines* only_machines = nullptr;

}  // namespace

Machines::Machines(size_t hosts, Random& random, Trace& trace)
    : random_(random), trace_(trace), hosts_(hosts) {
  SKEP_ASSERT(only_machines == nullptr, "one run at a time");
  only_machines = this;
  for (Host& host : hosts_) host.cut_until.resize(hosts);
}

Machines::~Machines() {
  only_machines = nullptr;
}

Machines& Machines::get() {
  SKEP_ASSERT(only_machines != nullptr, "the daemon's code runs only during a run");
  return *only_machines;
}

Time Machines::wall_clock(size_t host) const {
  return kFirstWall + now_ + hosts_[host].clock_ahead;
}

Time Machines::draw(Time low, Time high) {
  return low + Time(random_.below(static_cast<uint64_t>((high - low).count()) + 1));
}

void Machines::note(What what, std::optional<size_t> host, std::string_view text) {
  trace_.add(static_cast<uint64_t>(now_ / 1us), what, host ? static_cast<int>(*host) : -1, {},
             text);
}

const std::shared_ptr<Process>& Machines::running() const {
  SKEP_ASSERT(running_.has_value(), "the daemon's code runs only in a process");
  return hosts_[*running_].process;
}

void Machines::after(Time delay, Action action) {
  events_.emplace(now_ + delay, Event{std::nullopt, std::move(action)});
}

void Machines::deliver(std::weak_ptr<Process> process, Time time, Action action) {
  events_.emplace(time, Event{std::move(process), std::move(action)});
}

bool Machines::step(Time end) {
  Time due = events_.empty() ? Time::max() : events_.begin()->first;
  const Process* timer = nullptr;
  for (const Host& host : hosts_) {
    if (!host.process || host.process->stalled || host.process->timer_due >= due) continue;
    timer = host.process.get();
    due = timer->timer_due;
  }
  now_ = std::max(now_, std::min(due, end));
  if (due > end) return false;
  if (timer != nullptr) {
    run(timer->host, [] {});
    return true;
  }
  Event event = std::move(events_.extract(events_.begin()).mapped());
  if (!event.process) {
    event.action();
  } else if (Process* const process = event.process->lock().get()) {
    if (process->stalled) {
      process->held.push_back(std::move(event.action));
    } else {
      run(process->host, event.action);
    }
  }
  return true;
}

void Machines::start(size_t host, const Action& construct) {
  hosts_[host].process = std::make_shared<Process>();
  hosts_[host].process->host = host;
  run(host, construct);
}

void Machines::run(size_t host, const Action& action) {
  SKEP_ASSERT(!running_, "one process at a time");
  running_ = host;
  action();
  hosts_[host].process->loop.poll();
  running_.reset();
}

void Machines::end(size_t host, const Action& destroy) {
  run(host, destroy);
  hosts_[host].process.reset();
}

// A process that wakes up may find its timers or its input first.
void Machines::resume(size_t host) {
  Process& process = *hosts_[host].process;
  process.stalled = false;
  if (random_.per_mille(500)) run(host, [] {});
  run(host, [&] {
    for (const Action& action : std::exchange(process.held, {})) action();
  });
}

void Machines::cut(size_t one, size_t other, Time until) {
  if (one == other) return;
  const Time end = std::max(hosts_[one].cut_until[other], until);
  hosts_[one].cut_until[other] = hosts_[other].cut_until[one] = end;
}

Time Machines::arrival(size_t from, size_t to, Time retry) {
  if (from == to) return now_ + draw(20us, 100us);
  Time sent = now_;
  for (; sent < hosts_[from].cut_until[to]; retry *= 2) sent += retry;
  return sent + draw(100us, 2ms + hosts_[from].link_delay + hosts_[to].link_delay);
}

// --- the C library, as the daemon and Asio see it

extern "C" int clock_gettime(clockid_t clock, timespec* into) noexcept {
  // The runner measures real time between runs.
  if (only_machines == nullptr) return static_cast<int>(syscall(SYS_clock_gettime, clock, into));
  Machines& machines = *only_machines;
  Time time = kFirstMonotonic + machines.read_clock();
  if (clock == CLOCK_REALTIME) time = machines.wall_clock(machines.running()->host);
  *into = {time / 1s, (time % 1s).count()};
  return 0;
}

extern "C" ssize_t getrandom(void* into, size_t size, unsigned flags) {
  if (only_machines == nullptr) return syscall(SYS_getrandom, into, size, flags);
  std::generate_n(static_cast<uint8_t*>(into), size,
                  [] { return static_cast<uint8_t>(only_machines->random().next()); });
  return static_cast<ssize_t>(size);
}

// A loop has no sockets here, so the last descriptor that it adds is its timer.
extern "C" int epoll_ctl(int, int operation, int, epoll_event* event) noexcept {
  if (operation == EPOLL_CTL_ADD) Machines::get().running()->timer_key = event->data.ptr;
  return 0;
}

// Asio gives the time until its next timer, rounded down to a microsecond.
extern "C" int timerfd_settime(int, int, const itimerspec* time, itimerspec*) noexcept {
  Machines& machines = Machines::get();
  const Time wait = std::chrono::seconds(time->it_value.tv_sec) + Time(time->it_value.tv_nsec);
  machines.running()->timer_due = machines.now() + wait + 1us;
  return 0;
}

extern "C" int epoll_wait(int, epoll_event* events, int, int timeout_ms) {
  SKEP_ASSERT(timeout_ms == 0, "a simulated loop is only polled");
  Machines& machines = Machines::get();
  const Process& process = *machines.running();
  if (process.timer_due > machines.now()) return 0;
  events[0].events = EPOLLIN;
  events[0].data.ptr = process.timer_key;
  return 1;
}

}  // namespace skep::sim::cluster
