// Decides whether a container has a health check, and runs it. core/health/health.hpp has the rules.
//
// The decision is made once, when the container is prepared, so an upgrade of skepd never begins to
// check a container that runs. A probe without a result, as during an outage of the runtime, doesn't
// count, but is reported.
// After a restart of skepd, probes go on with the stored state and the container's real age.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>

#include "core/health/health.hpp"
#include "core/model/files.hpp"
#include "daemon/agent/containers/prober.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

std::optional<model::HealthCheck> check_of(const StepContext& container) {
  return health::effective_check(container.config.spec.container.health_check,
                                 parse_image_config(container.stored.image_config).health_check);
}

class HealthStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    container_.stored.health.reset();
    if (check_of(container_) && !container_.dormant) container_.stored.health.emplace();
    co_return Status();
  }

  std::string warning() const override {
    const std::optional<model::HealthCheck>& own = container_.config.spec.container.health_check;
    if (container_.stored.health || container_.dormant || !own || !own->test.empty()) return {};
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
  // The container has just ended, or is paused.
  if (error.kind == ErrorKind::precondition || error.kind == ErrorKind::not_found) return;
  const std::string text = std::string(health::kFailureBegins) + "has no result: " + error.message;
  if (std::exchange(container.probe_trouble, text).empty())
    base::log_warning("agent", container.config.name + ": " + text);
  container.changed.notify();
}

// A probe's output is stored, logged and sent to the managers. A secret is looked for line by line,
// because a program may print a part of it. Shorter lines than this would match by chance.
constexpr size_t kHiddenLineBytesMin = 4;
// Of the secrets, and of the output once for each of their lines.
constexpr size_t kSearchedBytesMax = 2 * 1024 * 1024;

using SecretTexts = std::vector<std::shared_ptr<const std::string>>;

std::optional<SecretTexts> secret_texts(const StepContext& container) {
  std::set<std::string> paths;
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& file : container.config.spec.container.*kind->references) {
      if (kind->confidential) paths.insert(model::target_path(*kind, file));
    }
  }
  SecretTexts texts;
  if (paths.empty()) return texts;
  const Result<std::vector<SecretFile>> files = container.owner.secret_files();
  if (!files) return std::nullopt;
  for (const SecretFile& file : *files) {
    if (paths.contains(file.target)) texts.push_back(file.data);
  }
  return texts;
}

std::string hide_secrets(const std::optional<SecretTexts>& secrets, std::string output) {
  if (!secrets) return "(not shown until the node has the task's secrets again)";
  size_t searched = 0;
  for (const std::shared_ptr<const std::string>& secret : *secrets) {
    for (std::string_view rest = *secret; !rest.empty();) {
      const std::string_view line = rest.substr(0, rest.find_first_of("\r\n"));
      rest.remove_prefix(std::min(line.size() + 1, rest.size()));
      searched += line.size() + 1 + output.size();
      if (searched > kSearchedBytesMax)
        return "(not shown, because it is too long to search for all of the task's secrets)";
      if (line.size() < kHiddenLineBytesMin) continue;
      for (size_t at = output.find(line); at != output.npos; at = output.find(line, at + 1)) {
        output.replace(at, line.size(), "***");
      }
    }
  }
  return output;
}

// The image's configuration is missing only if agent.db was lost.
asio::awaitable<void> recover_image_config(StepContext& container, std::string image_id) {
  while (container.stored.image_config.empty()) {
    const Result<drivers::ImageInfo> image =
        co_await container.node.runtime.image_inspect(image_id);
    if (image) container.stored.image_config = image->config;
    if (image || !is_temporary(image.error().kind)) co_return;
    co_await async::sleep_for(container.node.options.retry_max);
  }
}

asio::awaitable<void> probe_forever(StepContext& container, model::HealthCheck check,
                                    model::WallTime started_at) {
  NodeContext& node = container.node;
  const health::State& state = *container.stored.health;
  const std::vector<std::string> shell = parse_image_config(container.stored.image_config).shell;
  Prober prober(node.loop, node.runtime, node.options, container.config.id,
                health::probe_argv(check, shell));
  // The wall clock is read once: a later step of it changes no pause and no start period.
  const auto moment = [wall = node.options.clock(), mono = base::mono_time()](model::WallTime at) {
    return mono - (wall - std::min(at, wall));
  };
  const base::MonoTime start = moment(started_at);
  base::MonoTime last = state.log.empty() ? start : moment(state.log.back().ended_at);
  const auto is_paused = [&] {
    const auto row = node.table.get(container.config.id);
    return row && row->state == ContainerState::paused;
  };
  std::optional<SecretTexts> secrets;  // kept, because their templates are costly
  co_await prober.kill_probe();
  while (true) {
    const base::MonoTime due = last + health::pause_before_probe(check, state, last - start);
    co_await async::sleep_for(due - base::mono_time());
    const model::Nanoseconds age = base::mono_time() - start;
    if (is_paused()) {
      last = base::mono_time();
      continue;
    }
    const auto row = node.table.get(container.config.id);  // `docker update` changes its limits
    const int64_t pids_max = row && row->limits ? row->limits->pids : 0;
    Result<health::Probe> probe = co_await prober.probe(check.timeout, pids_max);
    last = base::mono_time();
    if (is_paused()) continue;  // the probe was frozen too
    if (probe) {
      container.probe_trouble.clear();
      if (!probe->output.empty()) {
        if (!secrets) secrets = secret_texts(container);
        probe->output = hide_secrets(secrets, std::move(probe->output));
      }
      set_health(container, health::after_probe(check, state, std::move(*probe), age));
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
      // A runtime driver need not report the start.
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

}  // namespace skep::agent
