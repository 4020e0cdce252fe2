// Converts options to spec fields, and parses preferences and variables.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_options.hpp"

#include <cstdlib>
#include <fstream>
#include <nlohmann/json.hpp>

#include "core/model/size.hpp"

namespace skep::cli {
namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;

// spec[key] = *value, if it was given.
template <class T>
void set(Json& object, const char* key, const std::optional<T>& value) {
  if (value) object[key] = *value;
}

}  // namespace

void UpdatePolicyOptions::declare(const Command& command, const std::string& prefix) {
  const std::string what = prefix == "update" ? "update" : "rollback";
  command.number("--" + prefix + "-parallelism", parallelism,
                 "Maximum number of tasks in one " + what + " step (0: all at once)");
  command.duration("--" + prefix + "-delay", delay,
                   "Delay between task " + what + "s (ns|us|ms|s|m|h)");
  command.duration("--" + prefix + "-monitor", monitor,
                   "Duration after each task " + what + " to monitor for failure");
  command.ratio("--" + prefix + "-max-failure-ratio", max_failure_ratio,
                "Failure rate to tolerate during " + what);
  command.text("--" + prefix + "-failure-action", failure_action, "string",
               prefix == "update"
                   ? "Action on update failure (\"pause\", \"continue\", \"rollback\")"
                   : "Action on rollback failure (\"pause\", \"continue\")");
  command.text("--" + prefix + "-order", order, "string",
               "Order of " + what + " (\"start-first\", \"stop-first\")");
}

bool UpdatePolicyOptions::given() const {
  return parallelism || delay || monitor || max_failure_ratio || failure_action || order;
}

void UpdatePolicyOptions::apply(Json& spec, const char* key) const {
  if (!given()) return;
  Json& policy = spec[key];
  // Start from the docker CLI's defaults. An absent number would read as 0, which means "all at
  // once" for Parallelism and "don't watch" for Monitor.
  if (!policy.is_object()) {
    policy = {{"Parallelism", 1},
              {"FailureAction", "pause"},
              {"Monitor", 5 * kNsPerSecond},
              {"MaxFailureRatio", 0},
              {"Order", "stop-first"}};
  }
  set(policy, "Parallelism", parallelism);
  set(policy, "Delay", delay);
  set(policy, "Monitor", monitor);
  set(policy, "MaxFailureRatio", max_failure_ratio);
  set(policy, "FailureAction", failure_action);
  set(policy, "Order", order);
}

void ServiceFields::declare(const Command& command) {
  command.number("--replicas", replicas, "Number of tasks");
  command.number("--max-concurrent", max_concurrent,
                 "Number of job tasks to run concurrently (default equal to --replicas)");
  command.number("--replicas-max-per-node", replicas_max_per_node,
                 "Maximum number of tasks per node (default 0 = unlimited)");
  command.cpus("--limit-cpu", limit_cpu, "Limit CPUs");
  command.bytes("--limit-memory", limit_memory, "Limit Memory");
  command.integer("--limit-pids", limit_pids,
                  "Limit maximum number of processes (default 0 = unlimited)");
  command.text("--memory-swap", memory_swap, "bytes",
               "Swap beyond the memory limit (-1: unlimited)");
  command.integer("--memory-swappiness", memory_swappiness,
                  "Tune memory swappiness (0 to 100; -1: the node's)");
  command.cpus("--reserve-cpu", reserve_cpu, "Reserve CPUs");
  command.bytes("--reserve-memory", reserve_memory, "Reserve Memory");
  command.text("--restart-condition", restart_condition, "string",
               "Restart when condition is met (\"none\", \"on-failure\", \"any\")");
  command.duration("--restart-delay", restart_delay,
                   "Delay between restart attempts (ns|us|ms|s|m|h) (default 5s)");
  command.number("--restart-max-attempts", restart_max_attempts,
                 "Maximum number of restarts before giving up");
  command.duration("--restart-window", restart_window,
                   "Window used to evaluate the restart policy (ns|us|ms|s|m|h)");
  command.duration("--stop-grace-period", stop_grace_period,
                   "Time to wait before force killing a container (default 10s)");
  command.text("--stop-signal", stop_signal, "string", "Signal to stop the container");
  command.integer("--oom-score-adj", oom_score_adj, "Tune host's OOM preferences (-1000 to 1000)");
  command.text("--hostname", hostname, "string", "Container hostname");
  command.text("-w,--workdir", workdir, "string", "Working directory inside the container");
  command.text("-u,--user", user, "string", "Username or UID (format: <name|uid>[:<group|gid>])");
  command.text("--entrypoint", entrypoint, "command",
               "Overwrite the default ENTRYPOINT of the image");
  command.text("--endpoint-mode", endpoint_mode, "string", "Endpoint mode (vip or dnsrr)");
  command.text("--isolation", isolation, "string", "Service container isolation mode");
  command.text("--log-driver", log_driver, "string",
               "Logging driver for service (json-file, local, none, journald, syslog, fluentd)");
  command.list("--log-opt", log_options, "list", "Logging driver options");
  command.text("--health-cmd", health_cmd, "string", "Command to run to check health");
  command.duration("--health-interval", health_interval, "Time between running the check");
  command.duration("--health-timeout", health_timeout, "Maximum time to allow one check to run");
  command.duration("--health-start-period", health_start_period,
                   "Start period to initialize before counting retries towards unstable");
  command.duration("--health-start-interval", health_start_interval,
                   "Time between running the check during the start period");
  command.integer("--health-retries", health_retries,
                  "Consecutive failures needed to report unhealthy");
  command.flag("--no-healthcheck", no_healthcheck, "Disable any container-specified HEALTHCHECK");
  command.flag("--init", init,
               "Use an init inside each container to forward signals and reap processes");
  command.flag("-t,--tty", tty, "Allocate a pseudo-TTY");
  command.flag("--read-only", read_only, "Mount the container's root filesystem as read only");
  update.declare(command, "update");
  rollback.declare(command, "rollback");
  command.flag("-d,--detach", detach,
               "Exit immediately instead of waiting for the service to converge");
  command.flag("-q,--quiet", quiet, "Suppress progress output");
  command.flag("--with-registry-auth", with_registry_auth,
               "Send registry authentication details to swarm agents");
  command.flag("--no-resolve-image", no_resolve_image,
               "Do not query the registry to resolve image digest and supported platforms");
  command.unbuilt("--credential-spec", "credential-spec", "credential specs");
}

Status ServiceFields::apply_resources(Json& task) const {
  if (limit_cpu || limit_memory || limit_pids) {
    Json& limits = task["Resources"]["Limits"];
    set(limits, "NanoCPUs", limit_cpu);
    set(limits, "MemoryBytes", limit_memory);
    set(limits, "Pids", limit_pids);
  }
  if (reserve_cpu || reserve_memory) {
    Json& reservations = task["Resources"]["Reservations"];
    set(reservations, "NanoCPUs", reserve_cpu);
    set(reservations, "MemoryBytes", reserve_memory);
  }
  if (memory_swappiness) task["Resources"]["MemorySwappiness"] = *memory_swappiness;
  if (!memory_swap) return {};
  const Result<int64_t> swap =
      *memory_swap == "-1" ? Result<int64_t>(-1) : model::parse_size(*memory_swap);
  if (!swap) return fail(swap.error().within("--memory-swap"));
  task["Resources"]["SwapBytes"] = *swap;
  return {};
}

void ServiceFields::apply_restart(Json& task) const {
  if (!restart_condition && !restart_delay && !restart_max_attempts && !restart_window) return;
  Json& policy = task["RestartPolicy"];
  if (!policy.is_object()) {
    policy = {{"Condition", "any"}, {"Delay", 5 * kNsPerSecond}, {"MaxAttempts", 0}};
  }
  set(policy, "Condition", restart_condition);
  set(policy, "Delay", restart_delay);
  set(policy, "MaxAttempts", restart_max_attempts);
  set(policy, "Window", restart_window);
}

Status ServiceFields::apply_container(Json& container) const {
  set(container, "Hostname", hostname);
  set(container, "Dir", workdir);
  set(container, "User", user);
  set(container, "StopSignal", stop_signal);
  set(container, "StopGracePeriod", stop_grace_period);
  set(container, "TTY", tty);
  set(container, "ReadOnly", read_only);
  set(container, "Init", init);
  set(container, "OomScoreAdj", oom_score_adj);
  set(container, "Isolation", isolation);
  if (entrypoint) {
    SKEP_TRY_ASSIGN(const Words words, shell_words(*entrypoint));
    container["Command"] = words;
  }
  return apply_health_check(container);
}

Status ServiceFields::apply_health_check(Json& container) const {
  const bool any = health_cmd || health_interval || health_timeout || health_start_period ||
                   health_start_interval || health_retries;
  const Json disabled = Json::array({"NONE"});
  if (no_healthcheck.value_or(false)) {
    if (any) return fail(ErrorKind::invalid, "--no-healthcheck conflicts with --health-* options");
    container["Healthcheck"] = {{"Test", disabled}};
  }
  if (!any) return {};
  Json& check = container["Healthcheck"];
  // Any setting enables the check again. Without a command it is the image's.
  if (check["Test"].is_null() || check["Test"] == disabled || health_cmd) check.erase("Test");
  if (health_cmd && !health_cmd->empty()) check["Test"] = Json::array({"CMD-SHELL", *health_cmd});
  set(check, "Interval", health_interval);
  set(check, "Timeout", health_timeout);
  set(check, "StartPeriod", health_start_period);
  set(check, "StartInterval", health_start_interval);
  set(check, "Retries", health_retries);
  return {};
}

Status ServiceFields::apply(Json& spec) const {
  Json& task = spec["TaskTemplate"];
  SKEP_TRY(apply_container(task["ContainerSpec"]));
  SKEP_TRY(apply_resources(task));
  apply_restart(task);
  if (replicas_max_per_node) task["Placement"]["MaxReplicas"] = *replicas_max_per_node;
  apply_log_driver(log_driver, log_options, task, "/LogDriver");
  if (endpoint_mode) spec["EndpointSpec"]["Mode"] = *endpoint_mode;
  update.apply(spec, "UpdateConfig");
  rollback.apply(spec, "RollbackConfig");
  return apply_mode(spec);
}

Status ServiceFields::apply_mode(Json& spec) const {
  const auto is = [&](const std::string& mode) {
    return value_at(spec, "/Mode/" + mode).is_object();
  };
  const auto only_replicated = [](const std::string& option) {
    return fail(ErrorKind::invalid,
                option + " can only be used with replicated or replicated-job mode");
  };
  if (replicas && !set_replicas(spec, *replicas)) return only_replicated("replicas");
  if (replicas_max_per_node.value_or(0) > 0 && (is("Global") || is("GlobalJob"))) {
    return only_replicated("replicas-max-per-node");
  }
  if ((is("ReplicatedJob") || is("GlobalJob")) && (update.given() || rollback.given())) {
    return fail(ErrorKind::invalid, "update and rollback configuration is not supported for jobs");
  }
  if (is("ReplicatedJob")) {
    Json& job = spec["Mode"]["ReplicatedJob"];
    if (!job.contains("MaxConcurrent")) set(job, "MaxConcurrent", replicas);
    set(job, "MaxConcurrent", max_concurrent);
  } else if (max_concurrent) {
    return fail(ErrorKind::invalid, "max-concurrent can only be used with replicated-job mode");
  }
  return {};
}

bool set_replicas(Json& spec, uint64_t count) {
  if (value_at(spec, "/Mode/Replicated").is_object()) {
    spec["Mode"]["Replicated"]["Replicas"] = count;
  } else if (value_at(spec, "/Mode/ReplicatedJob").is_object()) {
    spec["Mode"]["ReplicatedJob"]["TotalCompletions"] = count;
  } else {
    return false;
  }
  return true;
}

Result<Words> shell_words(std::string_view text) {
  Words words;
  std::string word;
  bool in_word = false;
  char quote = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (quote == 0 && (c == ' ' || c == '\t' || c == '\n')) {
      if (in_word) words.push_back(std::move(word));
      word.clear();
      in_word = false;
      continue;
    }
    in_word = true;
    if (c == '\\' && quote != '\'' && i + 1 < text.size()) {
      word += text[++i];
    } else if (quote == 0 && (c == '"' || c == '\'')) {
      quote = c;
    } else if (c == quote) {
      quote = 0;
    } else {
      word += c;
    }
  }
  if (quote != 0) return fail(ErrorKind::invalid, "a quote is not closed in: " + std::string(text));
  if (in_word) words.push_back(std::move(word));
  return words;
}

std::string resolved_variable(const std::string& variable) {
  if (variable.find('=') != std::string::npos) return variable;
  const char* value = std::getenv(variable.c_str());
  if (value == nullptr) return variable;
  return variable + "=" + value;
}

Result<Words> variables_of_file(const std::string& path) {
  std::ifstream file(path);
  if (!file) return fail(ErrorKind::not_found, "cannot open the environment file " + path);
  Words variables;
  for (std::string line; std::getline(file, line);) {
    line.erase(0, std::min(line.find_first_not_of(" \t"), line.size()));
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty() || line.front() == '#') continue;
    if (line.front() == '=') {
      return fail(ErrorKind::invalid, "no variable name on line '" + line + "' of " + path);
    }
    // Drop a name without a value, as docker does for files.
    std::string variable = resolved_variable(line);
    if (variable.find('=') != std::string::npos) variables.push_back(std::move(variable));
  }
  return variables;
}

void apply_log_driver(const std::optional<std::string>& name, const Words& options, Json& spec,
                      const char* path) {
  const Json::json_pointer driver(path);
  if (name) spec[driver] = {{"Name", *name}};
  for (const std::string& option : options) {
    const size_t equals = std::min(option.find('='), option.size());
    spec[driver]["Options"][option.substr(0, equals)] =
        equals < option.size() ? option.substr(equals + 1) : std::string();
  }
}

Result<Json> parse_preference(const std::string& text) {
  const size_t equals = text.find('=');
  if (equals == std::string::npos || text.find('=', equals + 1) != std::string::npos) {
    return fail(ErrorKind::invalid,
                "placement preference must be of the format \"<strategy>=<arg>\"");
  }
  const std::string strategy = text.substr(0, equals);
  if (strategy != "spread") {
    return fail(ErrorKind::invalid,
                "unsupported placement preference " + strategy + " (only spread is supported)");
  }
  return Json{{"Spread", {{"SpreadDescriptor", text.substr(equals + 1)}}}};
}

}  // namespace skep::cli
