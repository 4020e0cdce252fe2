// Decides whether a container has a health check, and runs it by the rules of
// core/health/health.hpp.
//
// The decision is made once, when the container is prepared, so an upgrade of skepd never starts
// checking a running container. A probe (one run of the check) that gives no result, as during a
// runtime outage, is reported but doesn't affect the health. After a restart of skepd, probing
// resumes from the stored state, and the start period still counts from the container's start.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/core.h>
#include <algorithm>
#include <array>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <cstring>
#include <set>

#include "core/base/units.hpp"
#include "core/health/health.hpp"
#include "core/rules/files.hpp"
#include "core/rules/redaction.hpp"
#include "core/rules/serving.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

// How long to wait for a killed health check to exit. containerd may report the exit 2 s late,
// because it waits that long for output from the check's child processes.
constexpr std::chrono::seconds kKillWaitMax{3};
// When a health probe is slow to start, we time a simple runtime call. If that takes longer than
// this, the delay is blamed on the runtime and not on the container.
constexpr std::chrono::seconds kPromptAnswerMax{1};

// Runs a health check's command in a container, one probe at a time.
//
// All probes of a container have the same exec id. So at most one exists, and the next skepd can
// kill one that this skepd left behind. A probe that exceeds its timeout is killed with its
// children. The timeout counts from the start of the process, so a slow runtime doesn't fail a
// probe.
//
// Both output streams go to one FIFO in the container's folder.
// The FIFO is open for writing too, so it never ends and serves all probes.
class Prober {
 public:
  // The references must outlive this object. If the FIFO can't be made, probes have no output.
  Prober(const asio::any_io_executor& loop, drivers::RuntimeDriver& runtime,
         const AgentOptions& options, const std::string& container, std::vector<std::string> argv)
      : runtime_(runtime),
        options_(options),
        request_{.id = container,
                 .exec_id = os::sha256_hex("health check of " + container),
                 .argv = std::move(argv)},
        fifo_(loop) {
    const std::string path = probe_fifo_path(options, container);
    const bool exists = mkfifo(path.c_str(), 0600) == 0 || errno == EEXIST;
    const int fd = exists ? open(path.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC) : -1;
    if (fd < 0) {
      base::log_warning("agent", "can't open " + path + ": " + std::strerror(errno));
      return;
    }
    fifo_.assign(fd);
    request_.stdout_fifo = request_.stderr_fifo = path;
  }

  // Runs the command once. A command that can't start for a reason inside the container is a failed
  // probe. `pids_max` is the container's limit; 0 or less: none. Errors: the runtime is
  // unavailable, the node's disk is full, or the container doesn't run; none of them says anything
  // about its health.
  asio::awaitable<Result<health::Probe>> probe(model::Nanoseconds timeout, int64_t pids_max) {
    if (std::exchange(outcome_unknown_, true)) co_await kill_probe();
    read_output();  // what the children of an earlier probe wrote
    output_.clear();
    health::Probe probe{.began_at = options_.clock(), .exit_code = health::kNoExitCode};
    SKEP_CO_TRY_ASSIGN(const std::optional<std::string> not_started, co_await start(pids_max));
    if (!not_started) {
      SKEP_CO_TRY_ASSIGN(const std::optional<int64_t> exit_code, co_await await_exit(timeout));
      if (!exit_code) {
        co_await kill_probe();
        probe.output = std::string(health::kFailureBegins) + "took longer than " +
                       model::format_duration(timeout) + (output_.empty() ? "" : ": ");
      }
      probe.exit_code = exit_code.value_or(health::kNoExitCode);
      probe.output += output_;
    } else {
      probe.output = std::string(health::kFailureBegins) + "can't start: " + *not_started;
    }
    probe.ended_at = options_.clock();
    outcome_unknown_ = probe.exit_code == health::kNoExitCode;
    co_return probe;
  }

  // Kills any health check process left by an earlier Prober. Call it before the first check.
  asio::awaitable<void> kill_probe() {
    // Usually no health check process is left to kill. Both calls then fail, which is harmless.
    const Status killed = co_await runtime_.exec_kill(request_.id, request_.exec_id);
    const Result<std::optional<int64_t>> ended = co_await await_exit(kKillWaitMax);
    if (killed && ended && !*ended) {
      base::log_warning("agent", "container " + request_.id + ": its health check can't be killed");
    }
  }

 private:
  // Starts the health check command. Returns nullopt if it started, or the reason why the container
  // can't run it, such as its process limit. Errors: as probe().
  asio::awaitable<Result<std::optional<std::string>>> start(int64_t pids_max) {
    using Reason = std::optional<std::string>;
    if (pids_max > 0) {
      // Fail the probe if the container is at its process limit. The kernel lets the runtime add
      // the probe's process anyway, so a container that can't fork would seem healthy. An error in
      // counting is ignored: if the runtime has a problem, the exec below reports it.
      const Result<int64_t> count = co_await runtime_.process_count(request_.id);
      if (count.value_or(0) >= pids_max)
        co_return Reason(fmt::format("the container is at its limit of {} processes", pids_max));
    }
    const Status made = co_await runtime_.exec_create(request_);
    if (!made && made.error().kind == ErrorKind::not_found) co_return fail(made.error());
    Result<int64_t> pid = made.map([] { return int64_t{0}; });
    if (made) pid = co_await runtime_.exec_start(request_.id, request_.exec_id);
    // Record whether starting a process in the container hangs, that is, whether exec_start timed
    // out. After such a timeout, the next health probe times out one call earlier, in exec_create.
    // Count that as the same hang.
    start_hangs_ = !pid && pid.error().kind == ErrorKind::deadline && (made || start_hangs_);
    if (pid) co_return Reason();
    if (start_hangs_) {
      // The probe's process didn't start in time. Time a simple runtime call to see why. If that is
      // fast, the runtime is fine and the container lacks memory or CPU, so the probe has failed.
      const base::MonoTime asked_at = base::mono_time();
      SKEP_CO_TRY(co_await runtime_.process_count(request_.id));
      if (base::mono_time() - asked_at > kPromptAnswerMax) co_return fail(pid.error());
      co_return Reason("the container didn't start a process in time");
    }
    const ErrorKind kind = pid.error().kind;
    if (is_temporary(kind) || kind == ErrorKind::precondition || kind == ErrorKind::exhausted)
      co_return fail(pid.error());
    co_return Reason(pid.error().message);
  }

  // Waits for the probe's exit code; returns nullopt if `limit` expires. Errors: the runtime's.
  asio::awaitable<Result<std::optional<int64_t>>> await_exit(model::Nanoseconds limit) {
    using namespace asio::experimental::awaitable_operators;
    std::variant<Result<int64_t>, std::monostate> first =
        co_await (runtime_.exec_wait(request_.id, request_.exec_id) || read_for(limit));
    read_output();
    if (first.index() == 1) co_return std::optional<int64_t>();
    SKEP_CO_TRY_ASSIGN(const int64_t exit_code, std::get<0>(std::move(first)));
    co_return std::optional(exit_code);
  }

  asio::awaitable<void> read_for(model::Nanoseconds time) {
    using namespace asio::experimental::awaitable_operators;
    async::Signal never(fifo_.get_executor());
    co_await (never.changed_within(time) || keep_reading());
  }

  asio::awaitable<void> keep_reading() {
    // Read the probe's output until cancelled. If the FIFO isn't open, async_wait() throws. That is
    // harmless: the `||` in read_for() ignores a failed branch, and still waits for its timer.
    while (true) {
      // Wait before each read, so that a probe with endless output can't starve the loop.
      co_await fifo_.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
      read_output();
    }
  }

  void read_output() {
    std::array<char, size_t{64} << 10> bytes;  // all that a FIFO holds
    const ssize_t count =
        fifo_.is_open() ? read(fifo_.native_handle(), bytes.data(), bytes.size()) : 0;
    if (count <= 0) return;
    output_.append(bytes.data(),
                   std::min(static_cast<size_t>(count), health::kOutputBytesMax - output_.size()));
  }

  drivers::RuntimeDriver& runtime_;
  const AgentOptions& options_;
  drivers::ExecRequest request_;
  asio::posix::stream_descriptor fifo_;
  std::string output_;
  bool start_hangs_ = false;      // a start hung, and each attempt since then has timed out
  bool outcome_unknown_ = false;  // of the last probe, which may still run
};

std::optional<model::HealthCheck> check_of(const StepContext& container) {
  return health::effective_check(container.config.spec.container.health_check,
                                 parse_image_config(container.stored.image_config).health_check);
}

class HealthStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    container_.stored.health.reset();
    if (check_of(container_) && !container_.create_only) container_.stored.health.emplace();
    co_return Status();
  }

  std::string warning() const override {
    const std::optional<model::HealthCheck>& own = container_.config.spec.container.health_check;
    if (container_.stored.health || container_.create_only || !own || !own->test.empty()) return {};
    return "no health check runs: neither the service nor the image has a command for it";
  }
};

void set_health(StepContext& container, std::optional<health::State> state) {
  const health::State before = std::exchange(container.stored.health, state).value();
  const bool same_condition = state && state->condition == before.condition;
  if (!same_condition || state->failures != before.failures) {
    const Status saved = container.owner.save_container();
    if (!saved) base::log_error("agent", saved.error().message);
  }
  ContainerTable& table = container.node.table;
  table.change(container.config.id, [&state](Container& row) { row.health = state; });
  if (const auto row = table.get(container.config.id); row && state && !same_condition) {
    table.publish(*row, "health_status: " + std::string(condition_name(state->condition)), {});
  }
  container.changed.notify();
}

void note_no_result(StepContext& container, const Error& error) {
  if (says_no_process(error)) return;  // the container has just ended, or is paused
  // Stopping a container cancels the probe that is in progress.
  if (error.kind == ErrorKind::cancelled) return;
  const std::string text = std::string(health::kFailureBegins) + "has no result: " + error.message;
  if (std::exchange(container.probe_error, text).empty())
    base::log_warning("agent", container.config.name + ": " + text);
  container.changed.notify();
}

// What to hide in the output of a probe, which is stored, logged and sent to the managers.
std::optional<model::Redactor> redactor_of(const StepContext& container) {
  std::set<std::string> paths;
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& file : container.config.spec.container.*kind->references) {
      if (kind->confidential) paths.insert(model::target_path(*kind, file));
    }
  }
  model::Redactor redactor(container.config.spec.container);
  if (paths.empty()) return redactor;
  const Result<std::vector<SecretFile>> files = container.owner.secret_files();
  if (!files) return std::nullopt;
  for (const SecretFile& file : *files) {
    if (paths.contains(file.target)) redactor.add_secret(*file.data);
  }
  return redactor;
}

// Fetches the image's configuration from the runtime if it is missing because agent.db was lost.
asio::awaitable<void> recover_image_config(StepContext& container, std::string image_id) {
  while (container.stored.image_config.empty()) {
    const Result<drivers::ImageInfo> image =
        co_await container.node.runtime.image_inspect(image_id);
    if (image) container.stored.image_config = image->config;
    if (image || !is_temporary(image.error().kind)) co_return;
    co_await async::sleep_for(container.node.options.retry_max);
  }
}

// Says when a starting task gets a probe before its regular one (core/health/health.hpp).
class EarlyProbes {
 public:
  EarlyProbes(StepContext& container, base::MonoTime start) : container_(container), start_(start) {
    const ContainerConfig& config = container.config;
    is_allowed_ =
        config.task_node && model::has_own_namespace(config.spec) &&
        health::allows_early_probes(config.spec.container.health_check,
                                    parse_image_config(container.stored.image_config).health_check);
  }

  // Waits until `regular`, and returns false, or until an early probe is due.
  asio::awaitable<bool> wait(base::MonoTime regular) {
    while (is_allowed_ && container_.stored.health->condition == health::Condition::starting) {
      const model::Nanoseconds age = base::mono_time() - start_;
      const model::Nanoseconds pause =
          listens_ ? pauses_.next()
                   : std::clamp<model::Nanoseconds>(age / 10, kLookPauseMin, kLookPauseMax);
      if (age > health::kEarlyProbesEnd || base::mono_time() + pause >= regular) break;
      co_await async::sleep_for(pause);
      if (listens_) co_return true;
      const Result<Listeners> found =
          co_await container_.node.sandboxes.listening(container_.config.sandbox);
      is_allowed_ = found.has_value();  // the regular probes need no list of sockets
      listens_ = found && !found->open.empty();
      if (listens_) co_return true;
    }
    co_await async::sleep_for(regular - base::mono_time());
    co_return false;
  }

 private:
  // Between looks at its sockets.
  static constexpr std::chrono::milliseconds kLookPauseMin{20}, kLookPauseMax{500};

  StepContext& container_;
  const base::MonoTime start_;
  bool is_allowed_ = false, listens_ = false;
  Backoff pauses_{health::kEarlyPauseFirst, health::kEarlyPauseMax};
};

asio::awaitable<void> probe_forever(StepContext& container, model::HealthCheck check,
                                    model::WallTime started_at) {
  NodeContext& node = container.node;
  const health::State& state = *container.stored.health;
  const std::vector<std::string> shell = parse_image_config(container.stored.image_config).shell;
  Prober prober(node.loop, node.runtime, node.options, container.config.id,
                health::probe_argv(check, shell));
  // Converts wall times to monotonic ones, so that setting the clock doesn't shift the probes.
  const auto moment = [wall = node.options.clock(), mono = base::mono_time()](model::WallTime at) {
    return mono - (wall - std::min(at, wall));
  };
  const base::MonoTime start = moment(started_at);
  base::MonoTime last = state.log.empty() ? start : moment(state.log.back().ended_at);
  const auto is_paused = [&] {
    const auto row = node.table.get(container.config.id);
    return row && row->state == ContainerState::paused;
  };
  std::optional<model::Redactor> redactor;  // kept, because the templates of secrets are costly
  co_await prober.kill_probe();
  EarlyProbes early(container, start);
  while (true) {
    const base::MonoTime due = last + health::pause_before_probe(check, state, last - start);
    const bool is_early = co_await early.wait(due);
    const model::Nanoseconds age = base::mono_time() - start;
    if (is_paused()) {
      last = base::mono_time();
      continue;
    }
    const auto row = node.table.get(container.config.id);  // `docker update` changes its limits
    const int64_t pids_max = row && row->limits ? row->limits->pids : 0;
    Result<health::Probe> probe = co_await prober.probe(check.timeout, pids_max);
    if (is_early && (!probe || probe->exit_code != 0)) continue;
    last = base::mono_time();
    if (is_paused()) continue;  // the probe was frozen too
    if (probe) {
      container.probe_error.clear();
      if (!probe->output.empty()) {
        if (!redactor) redactor = redactor_of(container);
        probe->output = redactor ? (*redactor)(probe->output)
                                 : "(not shown until the node has the task's secrets again)";
      }
      set_health(container, health::after_probe(check, state, std::move(*probe), age,
                                                container.config.start_time));
    } else {
      note_no_result(container, probe.error());
    }
  }
}

}  // namespace

asio::awaitable<void> monitor_health(StepContext& container) {
  if (const std::shared_ptr<const Container> row = container.node.table.get(container.config.id)) {
    co_await recover_image_config(container, row->image_id);
    if (const std::optional<model::HealthCheck> check = check_of(container)) {
      // Fall back to the current time, because a runtime driver need not report the start time.
      const model::WallTime start =
          row->started_at ? row->started_at : container.node.options.clock();
      co_await probe_forever(container, *check, start);
    }
    base::log_warning("agent", container.config.name + " has lost the health check of its image");
    set_health(container, std::nullopt);
  }
  while (true) co_await container.changed.changed();
}

std::unique_ptr<ContainerStep> health_step(StepContext& container) {
  return std::make_unique<HealthStep>(container);
}

std::string probe_fifo_path(const AgentOptions& options, const std::string& container) {
  return container_files_folder(options, container) + "/health";
}

}  // namespace skep::agent
