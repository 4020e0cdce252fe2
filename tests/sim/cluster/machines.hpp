// The simulated machines: their clocks, links and disks, and one process on each.
//
// A process is a real Asio loop that runs only when this class polls it. machines.cpp replaces the
// five functions of the C library by which the daemon and Asio read the time, wait for a timer and
// draw an id. So unchanged code runs on virtual time, and all of its randomness comes from the
// seed.
//
// Events run one at a time, by time and then in the order of their creation. Code takes no time,
// except that each reading of a clock costs a nanosecond.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/identity/access.hpp"
#include "tests/sim/random.hpp"
#include "tests/sim/trace.hpp"

namespace skep::sim::cluster {

namespace asio = boost::asio;

// A duration, or the time since the run began.
using Time = std::chrono::nanoseconds;
using Action = std::function<void()>;

struct Listener;

// One run of skepd.
struct Process {
  size_t host = 0;
  asio::io_context loop{BOOST_ASIO_CONCURRENCY_HINT_UNSAFE};
  asio::executor_work_guard<asio::io_context::executor_type> work{loop.get_executor()};
  std::weak_ptr<Listener> listener;  // its RPC server, if it is a manager
  bool stalled = false;
  std::vector<Action> held;  // what arrived while it was stalled
  Time timer_due = Time::max();
  void* timer_key = nullptr;  // by which Asio knows its timer's descriptor
};

struct Host {
  std::shared_ptr<Process> process;  // null: skepd isn't running
  Time clock_ahead{};                // of its wall clock
  Time disk_stuck_until{};
  Time disk_slow_until{};
  Time disk_full_until{};
  Time link_delay{};            // added to each packet, in and out
  std::vector<Time> cut_until;  // for each other host
};

// Lets the checks see what a host's RPC clients receive, and what the managers write.
struct Tap {
  std::function<void(size_t host, identity::Method, Time sent_at)> answered;  // without an error
  std::function<void(size_t host, identity::Method, const std::string& payload)> item;
  std::function<void(const std::string& transaction)> written;  // to a log, perhaps never committed
};

class Machines {
 public:
  // `random` and `trace` outlive this object. Requires: there is no other Machines.
  Machines(size_t hosts, Random& random, Trace& trace);
  ~Machines();
  // Returns the only instance, for the substituted functions, which take no context.
  static Machines& get();

  Time now() const { return now_; }
  Time read_clock() { return now_ += Time(1); }
  // What the host's wall clock shows, as Unix time.
  Time wall_clock(size_t host) const;
  Random& random() { return random_; }
  Time draw(Time low, Time high);
  void note(What what, std::optional<size_t> host, std::string_view text);

  size_t count() const { return hosts_.size(); }
  Host& host(size_t number) { return hosts_.at(number); }
  // The process whose code is being run. Requires: there is one.
  const std::shared_ptr<Process>& running() const;

  // Runs `action` outside of all processes.
  void after(Time delay, Action action);
  // Runs `action` in the process, at `time` or when its stall ends. Drops it if the process is
  // gone.
  void deliver(std::weak_ptr<Process> process, Time time, Action action);
  // Runs the next event or timer. Returns false if there is none before `end`, which is then the
  // time.
  bool step(Time end);

  // Each of these runs its action in the host's process, and then all that became ready there.
  // Requires: no process is being run.
  void start(size_t host, const Action& construct);
  void run(size_t host, const Action& action);
  void end(size_t host, const Action& destroy);
  void resume(size_t host);

  void cut(size_t one, size_t other, Time until);
  // When a packet that is sent now gets through. As in TCP, one that is lost is sent again after
  // `retry`, which doubles each time.
  Time arrival(size_t from, size_t to, Time retry = std::chrono::milliseconds(200));

  Tap tap;

 private:
  struct Event {
    std::optional<std::weak_ptr<Process>> process;
    Action action;
  };

  Random& random_;
  Trace& trace_;
  Time now_{};
  std::vector<Host> hosts_;
  std::multimap<Time, Event> events_;
  std::optional<size_t> running_;
};

}  // namespace skep::sim::cluster
