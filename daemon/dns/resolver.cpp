// Keeps a copy of skep-dns's desired state, and replays it over every new link.
//
// A process that runs an older program than the one on disk is replaced, but only after
// drop_unknown(): until then it may hold state that this object lacks. The new process takes over
// task by task (see task_namespace.hpp). The link to the old one stays open until that is done,
// which keeps it running, so an upgrade loses no lookup.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/resolver.hpp"

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <map>
#include <utility>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/log.hpp"
#include "daemon/dns/name_table.hpp"
#include "daemon/dns/process_link.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/files.hpp"

namespace skep::dns {
namespace {

namespace asio = boost::asio;

// Long enough for a stalled process to be noticed and replaced.
constexpr std::chrono::seconds kAttachLimit{15};
// Short, because the audit of all networks waits for it.
constexpr std::chrono::seconds kCheckLimit{2};
// The delay doubles while the process keeps failing before it has received the whole state.
constexpr std::chrono::milliseconds kRestartDelayMin{10};
constexpr std::chrono::milliseconds kRestartDelayMax{5000};
// Zones are sent in parts of this size, because skep-dns answers no query while it applies a line.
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

  // One command for each task, so the process answers queries in between.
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

  // If there is no link, a new process is already being started.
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

  // Without a link nothing is queued: the next link gets the whole state.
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

  // Starts no process while there is no task. On failure an existing link stays in use.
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
