// For conformance tests: records a driver's output (Ledger), and runs a driver in this process.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/engine.hpp"

#include <fmt/format.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "lib/host/worker_pool.hpp"

namespace skep::conformance {
namespace {

constexpr size_t kWorkersMax = 32;
constexpr std::chrono::milliseconds kExitTimeout = std::chrono::seconds(10);
constexpr size_t kTextKept = 200;  // of a driver's text in an observation, bytes

}  // namespace

host::CheckedFile::LoadBy load_by(bool debug) {
  return debug ? host::CheckedFile::LoadBy::path : host::CheckedFile::LoadBy::descriptor;
}

int64_t monotonic_ms() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1'000'000;
}

uint64_t Ledger::open(Entry entry) {
  const std::lock_guard lock(mutex_);
  const uint64_t number = ++last_;
  entries.emplace(number, std::move(entry));
  if (how_lost) {
    Entry& dead = entries.at(number);
    dead.ended = true;
    dead.end = Clock::now();
    dead.status = SKEP_E_PLUGIN_LOST;
    dead.error = *how_lost;
  }
  return number;
}

void Ledger::completed(uint64_t number, skep_status status, std::string_view reply,
                       std::string_view error) {
  const std::lock_guard lock(mutex_);
  const auto found = entries.find(number);
  if (found == entries.end()) {
    note(11, fmt::format("an operation that was never started was completed with \"{}\"",
                         shortened(reply.empty() ? error : reply, kTextKept)));
    return;
  }
  Entry& entry = found->second;
  if (entry.ended) {
    // The driver's process may still reply while it is being killed, after the call has already
    // failed with PLUGIN_LOST. Don't report that as completing the call twice.
    if (entry.status == SKEP_E_PLUGIN_LOST) return;
    note(11, fmt::format("{} with {} was completed {} with {} \"{}\"", entry.operation->name,
                         shortened(entry.request, kTextKept),
                         closed_ ? "after the instance's end" : "a second time",
                         status_name(status), shortened(reply.empty() ? error : reply, kTextKept)));
    return;
  }
  if (closed_) {
    note(11, fmt::format("{} with {} was completed after the instance's end", entry.operation->name,
                         shortened(entry.request, kTextKept)));
  }
  entry.ended = true;
  entry.end = Clock::now();
  entry.status = status;
  entry.reply = reply;
  entry.error = error;
  changed_.notify_all();
}

bool Ledger::emitted(uint64_t number, std::string_view item) {
  const std::lock_guard lock(mutex_);
  const auto found = entries.find(number);
  if (found == entries.end() || found->second.ended || closed_) {
    note(15, fmt::format("an item was emitted for an operation that has ended: {}",
                         shortened(item, kTextKept)));
  } else {
    found->second.items.emplace_back(item);
    changed_.notify_all();
  }
  return false;
}

bool Ledger::cancelled(uint64_t number) {
  const std::lock_guard lock(mutex_);
  return !entries.contains(number) || entries.at(number).cancelled;
}

int64_t Ledger::deadline_ms(uint64_t number) {
  const std::lock_guard lock(mutex_);
  return entries.contains(number) ? entries.at(number).deadline_ms : host::kNoDeadline;
}

int32_t Ledger::log_level() {
  const std::lock_guard lock(mutex_);
  return wanted_level;
}

void Ledger::logged(uint64_t number, int32_t level, std::string_view message) {
  const std::lock_guard lock(mutex_);
  if (number != 0) {
    const auto found = entries.find(number);
    if (found == entries.end()) {
      note(44, fmt::format("a log line names an operation that was never started: {}",
                           shortened(message, kTextKept)));
    }
  }
  lines.push_back({number, level, std::string(message)});
}

// Records the violation under the number of the contract's rule that it breaks.
void Ledger::misbehaved(uint64_t number, host::Violation kind, std::string_view how) {
  const std::lock_guard lock(mutex_);
  switch (kind) {
    case host::Violation::not_utf8:
      return note(9, std::string(how));
    case host::Violation::completion:
      return note(11, std::string(how));
    case host::Violation::bad_status:
      return note(18, std::string(how));
    case host::Violation::too_large:
      return note(19, std::string(how));
    case host::Violation::exception:
      return note(21, std::string(how));
    case host::Violation::metric_name:
      return note(45, std::string(how));
    case host::Violation::no_reason:  // Driver::watch() reports it, with the call's outcome
      if (entries.contains(number) && !entries.at(number).ended)
        entries.at(number).lacks_reason = true;
      return;
  }
}

void Ledger::metric(std::string_view name, int64_t value, bool set) {
  const std::lock_guard lock(mutex_);
  int64_t& total = metrics[std::string(name)];
  total = set ? value : total + value;
}

void Ledger::lost(std::string_view how) {
  const std::lock_guard lock(mutex_);
  how_lost = how;
  for (auto& [number, entry] : entries) {
    if (entry.ended) continue;
    entry.ended = true;
    entry.end = Clock::now();
    entry.status = SKEP_E_PLUGIN_LOST;
    entry.error = how;
  }
  changed_.notify_all();
}

void Ledger::close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

bool Ledger::wait_until(const std::function<bool()>& done, Clock::time_point until) {
  std::unique_lock lock(mutex_);
  return changed_.wait_until(lock, until, done);
}

namespace {

class InProcess : public Engine {
 public:
  InProcess(std::unique_ptr<host::Instance> instance, Ledger& ledger,
            std::chrono::milliseconds timeout)
      : ledger_(ledger),
        timeout_(timeout),
        instance_(std::move(instance)),
        pool_(std::make_unique<host::WorkerPool>(kWorkersMax)) {
    const skep_plugin& descriptor = instance_->descriptor();
    for (const host::Interface& interface : host::interfaces()) {
      for (const host::Operation& operation : interface.operations) {
        if (instance_->has(operation)) loaded_.present.push_back(&operation);
      }
    }
    const auto text = [](const char* word) { return std::string(word == nullptr ? "" : word); };
    loaded_.config_schema = text(descriptor.config_schema);
    if (SKEP_HAS(&descriptor, skep_plugin, options_schema)) {
      loaded_.options_schema = text(descriptor.options_schema);
    }
    loaded_.pid = getpid();
  }
  ~InProcess() override {
    if (instance_) end();
  }

  void call(const host::Operation& operation, uint64_t number, std::string_view key, int64_t,
            std::string_view request) override {
    pool_->run(std::string(key),
               [instance = instance_.get(), &operation, number, text = std::string(request)] {
                 instance->call(operation, number, text);
               });
  }
  void cancel(uint64_t number) override { instance_->cancel(number); }
  void set_log_level(int32_t) override {}  // the instance asks the ledger
  bool wait_until(const std::function<bool()>& done, Clock::time_point until) override {
    return ledger_.wait_until(done, until);
  }
  bool end() override {
    const auto all_ended = [this] {
      return std::ranges::all_of(ledger_.entries, [](const auto& one) { return one.second.ended; });
    };
    const bool quiet =
        ledger_.wait_until(all_ended, Clock::now() + timeout_) && pool_->close(timeout_);
    if (quiet) {
      instance_.reset();
      pool_.reset();
    } else {
      // A thread is still inside the driver, so leak the instance. The process exits soon.
      static_cast<void>(instance_.release());
      static_cast<void>(pool_.release());
    }
    return quiet;
  }
  void kill() override { SKEP_ASSERT(false, "a driver in this process can't be killed alone"); }

 private:
  Ledger& ledger_;
  const std::chrono::milliseconds timeout_;
  std::unique_ptr<host::Instance> instance_;
  std::unique_ptr<host::WorkerPool> pool_;
};

}  // namespace

Result<std::unique_ptr<Engine>> start_here(const Plugin& plugin, const LoadOptions& options,
                                           Ledger& ledger) {
  // In-process mode is meant for debugging, so load by path, which lets a debugger find symbols.
  const bool debug = options.debug || plugin.mode == Mode::in_process;
  SKEP_TRY_ASSIGN(host::CheckedFile file,
                  host::CheckedFile::open(plugin.path, std::nullopt, load_by(debug)));
  SKEP_TRY_ASSIGN(std::unique_ptr<host::Instance> instance,
                  host::Instance::load(std::move(file), plugin.identity, ledger, options.shape));
  const auto timeout =
      plugin.timeout_ms > 0 ? std::chrono::milliseconds(plugin.timeout_ms) : kExitTimeout;
  return std::make_unique<InProcess>(std::move(instance), ledger, timeout);
}

}  // namespace skep::conformance
