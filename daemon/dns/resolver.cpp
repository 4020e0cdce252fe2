// Controls the skep-dns process: keeps a copy of its state, and resends it on every new connection.
//
// After an upgrade, a process that runs the old executable is replaced. That waits until the agent
// has called drop_unknown(), because before then our copy of the state may be incomplete. The new
// process takes over task by task (see task_namespace.hpp). The connection to the old one stays
// open until that is done, which keeps it running, so an upgrade loses no lookup.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/resolver.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/companion.hpp"
#include "daemon/base/log.hpp"
#include "daemon/dns/control.hpp"
#include "daemon/dns/name_table.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::dns {
namespace {

// --- the link
//
// skepd's connection to one skep-dns process, which it has either found or started
// (base/companion.hpp).
//
// Commands can be sent without waiting for the process to be ready. All calls run on the loop.
// Commands are pipelined, and their answers come back in order.

// A connection to skep-dns. Call close() to end it: dropping the pointer isn't enough, because
// pending I/O keeps the object alive.
class ProcessLink : public std::enable_shared_from_this<ProcessLink> {
 public:
  enum class Loss : uint8_t { closed, stalled };
  struct Events {
    std::function<void()> idle;      // the process has sent its greeting and answered every command
    std::function<void(Loss)> lost;  // the link has closed itself
  };
  using Done = std::function<void(const Status&)>;

  ProcessLink(const boost::asio::any_io_executor& loop, Events events);

  // Connects to the process that listens at `path`. Never blocks.
  Status connect(const std::string& path);
  // Starts a new skep-dns process on a fresh socket at `path`, and connects to it.
  Status launch(const std::string& program, const std::string& path);
  // Sends `command` to skep-dns. Calls `done` with the answer, unless the connection closes first.
  void send(Command command, Done done);
  // Closes the connection to skep-dns without stopping that process. No callbacks run afterwards.
  void close();

  // The file_identity() of skep-dns's executable. Known once Events::idle has been called.
  const std::string& program() const { return program_; }

 private:
  Status begin(Descriptor link);
  void expect_line(std::function<void(std::string_view)> handler);
  void read();
  void write();
  void watch_progress();
  void lose(Loss loss);
  void reap_launcher();

  boost::asio::local::stream_protocol::socket socket_;
  boost::asio::steady_timer stall_;
  Events events_;
  std::deque<std::function<void(std::string_view)>> expected_;  // one for each line to come
  std::string received_;
  std::deque<Command> queued_;
  std::string writing_;
  std::string program_;
  std::optional<os::Child> launcher_;  // the child that forks the process, until it is reaped
};

namespace asio = boost::asio;
using Local = asio::local::stream_protocol;

// If skep-dns doesn't answer within this time, skepd disconnects and starts a new skep-dns. So
// unanswered commands can't pile up without limit.
constexpr std::chrono::seconds kStallLimit{10};
// Commands are encoded about this many bytes at a time, so a large zone doesn't block the loop.
constexpr size_t kBytesPerWrite = 64 << 10;

ProcessLink::ProcessLink(const asio::any_io_executor& loop, Events events)
    : socket_(loop), stall_(loop), events_(std::move(events)) {}

Status ProcessLink::connect(const std::string& path) {
  SKEP_TRY_ASSIGN(Descriptor link, os::connect_unix(path, SOCK_STREAM | SOCK_NONBLOCK));
  return begin(std::move(link));
}

Status ProcessLink::begin(Descriptor link) {
  boost::system::error_code error;
  socket_.assign(Local(), link.get(), error);
  if (error) return fail_errno("socket", error.value());
  link.release();
  expect_line([this](std::string_view greeting) {
    program_ = greeting;
    reap_launcher();
  });
  read();
  return {};
}

Status ProcessLink::launch(const std::string& program, const std::string& path) {
  // Check that the program is executable before replacing the socket, so that a running skep-dns
  // keeps its socket if no new process can be started.
  if (access(program.c_str(), X_OK) != 0) return fail_errno("starting " + program);
  SKEP_TRY_ASSIGN(auto started, base::replace_companion({program, path}, SOCK_STREAM));
  launcher_.emplace(std::move(started.launcher));
  return begin(std::move(started.link));
}

void ProcessLink::send(Command command, Done done) {
  expect_line([done = std::move(done)](std::string_view line) { done(decode_status(line)); });
  queued_.push_back(std::move(command));
  write();
}

void ProcessLink::close() {
  boost::system::error_code ignored;
  socket_.close(ignored);
  stall_.cancel();
  expected_.clear();
  reap_launcher();
}

void ProcessLink::expect_line(std::function<void(std::string_view)> handler) {
  expected_.push_back(std::move(handler));
  if (expected_.size() == 1) watch_progress();
}

void ProcessLink::read() {
  auto on_line = [this, self = shared_from_this()](boost::system::error_code error, size_t size) {
    if (error || expected_.empty()) return lose(Loss::closed);
    const auto handler = std::move(expected_.front());
    expected_.pop_front();
    handler(std::string_view(received_).substr(0, size - 1));
    received_.erase(0, size);
    if (!socket_.is_open()) return;
    watch_progress();
    read();
    if (expected_.empty()) events_.idle();
  };
  asio::async_read_until(socket_, asio::dynamic_buffer(received_, kControlLineBytesMax), '\n',
                         std::move(on_line));
}

void ProcessLink::write() {
  if (!writing_.empty() || queued_.empty()) return;
  for (; !queued_.empty() && writing_.size() < kBytesPerWrite; queued_.pop_front())
    writing_ += encode_command(queued_.front());
  asio::async_write(socket_, asio::buffer(writing_),
                    [this, self = shared_from_this()](boost::system::error_code error, size_t) {
                      if (error) return lose(Loss::closed);
                      writing_.clear();
                      write();
                    });
}

void ProcessLink::watch_progress() {
  stall_.expires_after(kStallLimit);
  if (expected_.empty()) return;
  stall_.async_wait([this, self = shared_from_this()](boost::system::error_code) {
    if (stall_.expiry() <= base::mono_time()) lose(Loss::stalled);
  });
}

void ProcessLink::lose(Loss loss) {
  if (!socket_.is_open()) return;
  close();
  events_.lost(loss);
}

// Reaps the launcher, the short-lived process that forks skep-dns. Kills it first, to keep the wait
// short. That is safe, because by now it has either forked skep-dns, or we no longer want it to.
void ProcessLink::reap_launcher() {
  if (!launcher_) return;
  launcher_->kill();
  launcher_->wait();
  launcher_.reset();
}

// --- the resolver

// The timeout of attach(). Long enough for a stalled skep-dns to be noticed and replaced.
constexpr std::chrono::seconds kAttachLimit{15};
// The timeout of check(). It is short because the periodic audit of all this node's networks waits
// for that call.
constexpr std::chrono::seconds kCheckLimit{2};
// The delay before restarting skep-dns. The delay doubles whenever the new process fails before
// skepd has sent it the whole state.
constexpr std::chrono::milliseconds kRestartDelayMin{10};
constexpr std::chrono::milliseconds kRestartDelayMax{5000};
// The most DNS records per command to skep-dns. It answers no queries while it applies a command.
constexpr ptrdiff_t kRecordsPerLine = 500;

// A call of attach() or check() that waits for its answer.
struct PendingAnswer {
  PendingAnswer(const asio::any_io_executor& loop, std::chrono::seconds limit)
      : timer(loop, limit) {}

  void finish(const Status& status) {
    outcome = status;
    timer.expires_after(std::chrono::seconds(0));
  }

  asio::steady_timer timer;
  Status outcome = fail(ErrorKind::unavailable, "skep-dns does not answer");
};

class ProcessResolver final : public Resolver {
 public:
  ProcessResolver(asio::any_io_executor loop, const ResolverOptions& options)
      : loop_(std::move(loop)),
        program_(options.program),
        socket_path_(options.run_dir + "/dns.sock"),
        restart_(loop_) {
    open(Process::running_or_new);
  }

  ~ProcessResolver() override {
    close(link_);
    close(predecessor_);
    fail_all({ErrorKind::cancelled, "the node is stopping"});
  }

  void change(ZoneChange change) override {
    names_.apply(change);
    send(std::move(change));
  }

  void remove_zone(const std::string& zone) override {
    names_.remove_zone(zone);
    send(RemoveZone{zone});
  }

  asio::awaitable<Status> attach(Client client) override {
    const auto pending = std::make_shared<PendingAnswer>(loop_, kAttachLimit);
    Task& task = tasks_[client.task];
    task.client = std::move(client);
    task.revision = ++revisions_;
    std::erase_if(task.waiting, [](const auto& one) { return one.expired(); });
    task.waiting.push_back(pending);
    if (link_) {
      send_attach(task);
    } else {
      open(Process::running_or_new);
    }
    co_await pending->timer.async_wait(asio::as_tuple(asio::use_awaitable));
    co_return pending->outcome;
  }

  void detach(const std::string& task) override {
    if (auto removed = tasks_.extract(task)) {
      removed.mapped().finish(fail(ErrorKind::cancelled, "the task was detached"));
    }
    send(Detach{task});
  }

  void drop_unknown() override {
    knows_all_ = true;
    if (!link_) return;
    KeepOnly keep{names_.zones()};
    for (const auto& [id, task] : tasks_) keep.tasks.insert(id);
    send(std::move(keep));
  }

  // Asks skep-dns where its actual state differs from the expected state. Each task is checked by a
  // separate command, so that skep-dns can answer DNS queries in between.
  asio::awaitable<Result<std::vector<std::string>>> check() override {
    const auto drift = std::make_shared<std::vector<std::string>>();
    if (tasks_.empty()) co_return *drift;
    if (!link_) co_return std::vector<std::string>{"skep-dns isn't running"};
    if (!knows_all_ || may_be_outdated_) {
      co_return fail(ErrorKind::unavailable, "skep-dns hasn't been adopted yet");
    }
    const auto note = [drift](const Status& status) {
      if (!status) drift->push_back(status.error().message);
    };
    for (const auto& [id, task] : tasks_) link_->send(CheckTask{id}, note);
    const auto pending = std::make_shared<PendingAnswer>(loop_, kCheckLimit);
    link_->send(CheckNames{names_.digest()}, [note, pending](const Status& status) {
      note(status);
      pending->finish(Status());
    });
    co_await pending->timer.async_wait(asio::as_tuple(asio::use_awaitable));
    SKEP_CO_TRY(pending->outcome);
    co_return *drift;
  }

  // Sends the full state to skep-dns again. Without a connection there is no need: a new skep-dns
  // is then being started, and will get the full state anyway.
  void repair() override {
    if (link_) replay();
  }

 private:
  enum class Process : uint8_t { running_or_new, new_only };

  struct Task {
    void finish(const Status& status) {
      for (const auto& one : std::exchange(waiting, {})) {
        if (const auto pending = one.lock()) pending->finish(status);
      }
    }

    Client client;
    uint64_t revision = 0;  // identifies the reply to the latest attach()
    std::vector<std::weak_ptr<PendingAnswer>> waiting;
  };

  static void close(std::shared_ptr<ProcessLink>& link) {
    if (link) std::exchange(link, nullptr)->close();
  }

  static void log_failure(const Status& status) {
    if (!status) base::log_warning("dns", status.error().message);
  }

  // Sends a command to skep-dns. If disconnected, drops it: reconnecting resends the whole state.
  void send(Command command) {
    if (link_) link_->send(std::move(command), log_failure);
  }

  void send_attach(const Task& task) {
    auto done = [this, id = task.client.task, revision = task.revision](const Status& status) {
      const auto found = tasks_.find(id);
      if (found == tasks_.end() || found->second.revision != revision) return;
      log_failure(status);
      found->second.finish(status);
    };
    link_->send(task.client, std::move(done));
  }

  void fail_all(const Error& error) {
    for (auto& [id, task] : tasks_) task.finish(fail(error));
  }

  // With Process::running_or_new, first tries to connect to a running skep-dns. If there is none,
  // or with Process::new_only, starts a new process, unless no task needs DNS. If the start fails,
  // the current connection (`link_`) is kept.
  void open(Process process) {
    const uint64_t number = ++links_;
    ProcessLink::Events events{.idle =
                                   [this, number] {
                                     if (number == current_link_) on_idle();
                                   },
                               .lost =
                                   [this, number](auto loss) {
                                     if (number == current_link_) on_lost(loss);
                                   }};
    auto link = std::make_shared<ProcessLink>(loop_, std::move(events));
    may_be_outdated_ = process == Process::running_or_new && link->connect(socket_path_);
    if (!may_be_outdated_) {
      if (tasks_.empty()) return;
      if (const Status launched = link->launch(program_, socket_path_); !launched) {
        link->close();
        log_failure(launched);
        fail_all({ErrorKind::unavailable, launched.error().message});
        return reopen_soon(process);
      }
      knows_all_ = true;
    }
    if (link_) {
      close(predecessor_);
      predecessor_ = std::move(link_);
    }
    link_ = std::move(link);
    current_link_ = number;
    replay();
  }

  void replay() {
    for (ZoneChange& zone : names_.snapshot()) {
      zone.full = zone.full || knows_all_;
      std::vector<Record> rest = std::exchange(zone.upsert, {});
      do {
        const auto first = rest.end() - std::min(std::ssize(rest), kRecordsPerLine);
        ZoneChange part = zone;
        part.upsert.assign(std::move_iterator(first), std::move_iterator(rest.end()));
        rest.erase(first, rest.end());
        part.more = !rest.empty();
        send(std::move(part));
        zone.full = false;
      } while (!rest.empty());
    }
    for (const auto& [id, task] : tasks_) send_attach(task);
    if (knows_all_) drop_unknown();
  }

  void on_idle() {
    restart_delay_.reset();
    close(predecessor_);
    if (!knows_all_) return;
    if (tasks_.empty()) return close(link_);  // lets the process exit
    if (std::exchange(may_be_outdated_, false) && link_->program() != os::file_identity(program_)) {
      base::log_info("dns", program_ + " has changed; a new process takes over");
      open(Process::new_only);
    }
  }

  void on_lost(ProcessLink::Loss loss) {
    const bool stalled = loss == ProcessLink::Loss::stalled;
    base::log_warning("dns", stalled ? "skep-dns does not answer" : "skep-dns has ended");
    link_.reset();
    reopen_soon(stalled ? Process::new_only : Process::running_or_new);
  }

  void reopen_soon(Process process) {
    restart_.expires_after(restart_delay_.next());
    restart_.async_wait(callbacks_.guard([this, process](const boost::system::error_code& error) {
      if (!error && !link_) open(process);
    }));
  }

  asio::any_io_executor loop_;
  std::string program_;
  std::string socket_path_;
  NameTable names_;
  std::map<std::string, Task> tasks_;
  uint64_t revisions_ = 0;
  bool knows_all_ = false;        // no state from an earlier skepd is still needed
  bool may_be_outdated_ = false;  // found already running; its program isn't checked yet
  std::shared_ptr<ProcessLink> link_;
  std::shared_ptr<ProcessLink> predecessor_;  // to the process that is being replaced
  uint64_t links_ = 0;
  uint64_t current_link_ = 0;  // events of other links are ignored
  asio::steady_timer restart_;
  async::CoroutineGroup callbacks_{loop_};  // the timer's handler may run after this object is gone
  Backoff restart_delay_{kRestartDelayMin, kRestartDelayMax};
};

}  // namespace

std::unique_ptr<Resolver> make_resolver(boost::asio::any_io_executor loop,
                                        ResolverOptions options) {
  return std::make_unique<ProcessResolver>(std::move(loop), options);
}

}  // namespace skep::dns
