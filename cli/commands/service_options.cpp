// Converts options to spec fields, and parses preferences and variables.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_options.hpp"

#include <algorithm>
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

// Named after the functions of Command that parse them.
enum class OptionKind : uint8_t { flag, text, number, integer, ratio, duration, bytes, cpus };

// An option whose value goes to one place in the spec, unchanged.
struct PlainOption {
  const char* names;
  OptionKind kind;
  const char* path;  // a JSON pointer into the ServiceSpec
  const char* about;
};

constexpr PlainOption kPlainOptions[] = {
    {"--limit-cpu", OptionKind::cpus, "/TaskTemplate/Resources/Limits/NanoCPUs", "Limit CPUs"},
    {"--limit-memory", OptionKind::bytes, "/TaskTemplate/Resources/Limits/MemoryBytes",
     "Limit Memory"},
    {"--limit-pids", OptionKind::integer, "/TaskTemplate/Resources/Limits/Pids",
     "Limit maximum number of processes (default 0 = unlimited)"},
    {"--memory-swappiness", OptionKind::integer, "/TaskTemplate/Resources/MemorySwappiness",
     "Tune memory swappiness (0 to 100; -1: the node's)"},
    {"--reserve-cpu", OptionKind::cpus, "/TaskTemplate/Resources/Reservations/NanoCPUs",
     "Reserve CPUs"},
    {"--reserve-memory", OptionKind::bytes, "/TaskTemplate/Resources/Reservations/MemoryBytes",
     "Reserve Memory"},
    {"--restart-condition", OptionKind::text, "/TaskTemplate/RestartPolicy/Condition",
     "Restart when condition is met (\"none\", \"on-failure\", \"any\")"},
    {"--restart-delay", OptionKind::duration, "/TaskTemplate/RestartPolicy/Delay",
     "Delay between restart attempts (ns|us|ms|s|m|h) (default 5s)"},
    {"--restart-max-attempts", OptionKind::number, "/TaskTemplate/RestartPolicy/MaxAttempts",
     "Maximum number of restarts before giving up"},
    {"--restart-window", OptionKind::duration, "/TaskTemplate/RestartPolicy/Window",
     "Window used to evaluate the restart policy (ns|us|ms|s|m|h)"},
    {"--stop-grace-period", OptionKind::duration, "/TaskTemplate/ContainerSpec/StopGracePeriod",
     "Time to wait before force killing a container (default 10s)"},
    {"--stop-signal", OptionKind::text, "/TaskTemplate/ContainerSpec/StopSignal",
     "Signal to stop the container"},
    {"--oom-score-adj", OptionKind::integer, "/TaskTemplate/ContainerSpec/OomScoreAdj",
     "Tune host's OOM preferences (-1000 to 1000)"},
    {"--hostname", OptionKind::text, "/TaskTemplate/ContainerSpec/Hostname", "Container hostname"},
    {"-w,--workdir", OptionKind::text, "/TaskTemplate/ContainerSpec/Dir",
     "Working directory inside the container"},
    {"-u,--user", OptionKind::text, "/TaskTemplate/ContainerSpec/User",
     "Username or UID (format: <name|uid>[:<group|gid>])"},
    {"--endpoint-mode", OptionKind::text, "/EndpointSpec/Mode", "Endpoint mode (vip or dnsrr)"},
    {"--isolation", OptionKind::text, "/TaskTemplate/ContainerSpec/Isolation",
     "Service container isolation mode"},
    {"--health-interval", OptionKind::duration, "/TaskTemplate/ContainerSpec/Healthcheck/Interval",
     "Time between running the check"},
    {"--health-timeout", OptionKind::duration, "/TaskTemplate/ContainerSpec/Healthcheck/Timeout",
     "Maximum time to allow one check to run"},
    {"--health-start-period", OptionKind::duration,
     "/TaskTemplate/ContainerSpec/Healthcheck/StartPeriod",
     "Start period to initialize before counting retries towards unstable"},
    {"--health-start-interval", OptionKind::duration,
     "/TaskTemplate/ContainerSpec/Healthcheck/StartInterval",
     "Time between running the check during the start period"},
    {"--health-retries", OptionKind::integer, "/TaskTemplate/ContainerSpec/Healthcheck/Retries",
     "Consecutive failures needed to report unhealthy"},
    {"--init", OptionKind::flag, "/TaskTemplate/ContainerSpec/Init",
     "Use an init inside each container to forward signals and reap processes"},
    {"-t,--tty", OptionKind::flag, "/TaskTemplate/ContainerSpec/TTY", "Allocate a pseudo-TTY"},
    {"--read-only", OptionKind::flag, "/TaskTemplate/ContainerSpec/ReadOnly",
     "Mount the container's root filesystem as read only"},
    {"--update-parallelism", OptionKind::number, "/UpdateConfig/Parallelism",
     "Maximum number of tasks in one update step (0: all at once)"},
    {"--update-delay", OptionKind::duration, "/UpdateConfig/Delay",
     "Delay between task updates (ns|us|ms|s|m|h)"},
    {"--update-monitor", OptionKind::duration, "/UpdateConfig/Monitor",
     "Duration after each task update to monitor for failure"},
    {"--update-max-failure-ratio", OptionKind::ratio, "/UpdateConfig/MaxFailureRatio",
     "Failure rate to tolerate during update"},
    {"--update-failure-action", OptionKind::text, "/UpdateConfig/FailureAction",
     "Action on update failure (\"pause\", \"continue\", \"rollback\")"},
    {"--update-order", OptionKind::text, "/UpdateConfig/Order",
     "Order of update (\"start-first\", \"stop-first\")"},
    {"--rollback-parallelism", OptionKind::number, "/RollbackConfig/Parallelism",
     "Maximum number of tasks in one rollback step (0: all at once)"},
    {"--rollback-delay", OptionKind::duration, "/RollbackConfig/Delay",
     "Delay between task rollbacks (ns|us|ms|s|m|h)"},
    {"--rollback-monitor", OptionKind::duration, "/RollbackConfig/Monitor",
     "Duration after each task rollback to monitor for failure"},
    {"--rollback-max-failure-ratio", OptionKind::ratio, "/RollbackConfig/MaxFailureRatio",
     "Failure rate to tolerate during rollback"},
    {"--rollback-failure-action", OptionKind::text, "/RollbackConfig/FailureAction",
     "Action on rollback failure (\"pause\", \"continue\")"},
    {"--rollback-order", OptionKind::text, "/RollbackConfig/Order",
     "Order of rollback (\"start-first\", \"stop-first\")"},
};

void declare_plain(const Command& command, const PlainOption& option, OptionValue& into) {
  const char* const names = option.names;
  const char* const about = option.about;
  switch (option.kind) {
    case OptionKind::flag:
      return command.flag(names, into.emplace<std::optional<bool>>(), about);
    case OptionKind::text:
      return command.text(names, into.emplace<std::optional<std::string>>(), "string", about);
    case OptionKind::number:
      return command.number(names, into.emplace<std::optional<uint64_t>>(), about);
    case OptionKind::integer:
      return command.integer(names, into.emplace<std::optional<int64_t>>(), about);
    case OptionKind::ratio:
      return command.ratio(names, into.emplace<std::optional<double>>(), about);
    case OptionKind::duration:
      return command.duration(names, into.emplace<std::optional<int64_t>>(), about);
    case OptionKind::bytes:
      return command.bytes(names, into.emplace<std::optional<int64_t>>(), about);
    case OptionKind::cpus:
      return command.cpus(names, into.emplace<std::optional<int64_t>>(), about);
  }
}

// Null if the option was not given.
Json option_json(const OptionValue& value) {
  return std::visit([](const auto& held) { return held ? Json(*held) : Json(); }, value);
}

}  // namespace

void ServiceFields::declare(const Command& command) {
  for (const PlainOption& option : kPlainOptions)
    declare_plain(command, option, plain[option.path]);
  command.number("--replicas", replicas, "Number of tasks");
  command.number("--max-concurrent", max_concurrent,
                 "Number of job tasks to run concurrently (default equal to --replicas)");
  command.number("--replicas-max-per-node", replicas_max_per_node,
                 "Maximum number of tasks per node (default 0 = unlimited)");
  command.text("--memory-swap", memory_swap, "bytes",
               "Swap beyond the memory limit (-1: unlimited)");
  command.text("--entrypoint", entrypoint, "command",
               "Overwrite the default ENTRYPOINT of the image");
  command.text("--log-driver", log_driver, "string",
               "Logging driver for service (json-file, local, none, journald, syslog, fluentd)");
  command.list("--log-opt", log_options, "list", "Logging driver options");
  command.text("--health-cmd", health_cmd, "string", "Command to run to check health");
  command.flag("--no-healthcheck", no_healthcheck, "Disable any container-specified HEALTHCHECK");
  command.flag("-d,--detach", detach,
               "Exit immediately instead of waiting for the service to converge");
  command.flag("-q,--quiet", quiet, "Suppress progress output");
  command.flag("--with-registry-auth", with_registry_auth,
               "Send registry authentication details to swarm agents");
  command.flag("--no-resolve-image", no_resolve_image,
               "Do not query the registry to resolve image digest and supported platforms");
  command.unbuilt("--credential-spec", "credential-spec", "credential specs");
}

bool ServiceFields::sets_below(std::string_view path) const {
  return std::ranges::any_of(plain, [&](const auto& entry) {
    return entry.first.starts_with(path) && !option_json(entry.second).is_null();
  });
}

// A new policy starts from the docker CLI's defaults. An absent number would read as 0, which means
// "all at once" for Parallelism and "don't watch" for Monitor.
void ServiceFields::apply_defaults(Json& spec) const {
  const auto start = [&](const char* path, const Json& defaults) {
    if (!sets_below(path) || value_at(spec, path).is_object()) return;
    spec[Json::json_pointer(path)] = defaults;
  };
  const Json restart = {{"Condition", "any"}, {"Delay", 5 * kNsPerSecond}, {"MaxAttempts", 0}};
  const Json update = {{"Parallelism", 1},
                       {"FailureAction", "pause"},
                       {"Monitor", 5 * kNsPerSecond},
                       {"MaxFailureRatio", 0},
                       {"Order", "stop-first"}};
  start("/TaskTemplate/RestartPolicy", restart);
  start("/UpdateConfig", update);
  start("/RollbackConfig", update);
}

Status ServiceFields::apply_health_check(Json& container) const {
  const bool any = health_cmd || sets_below("/TaskTemplate/ContainerSpec/Healthcheck");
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
  return {};
}

Status ServiceFields::apply(Json& spec) const {
  Json& task = spec["TaskTemplate"];
  if (entrypoint) {
    SKEP_TRY_ASSIGN(const Words words, shell_words(*entrypoint));
    task["ContainerSpec"]["Command"] = words;
  }
  SKEP_TRY(apply_health_check(task["ContainerSpec"]));
  if (memory_swap) {
    const Result<int64_t> swap =
        *memory_swap == "-1" ? Result<int64_t>(-1) : model::parse_size(*memory_swap);
    if (!swap) return fail(swap.error().within("--memory-swap"));
    task["Resources"]["SwapBytes"] = *swap;
  }
  if (replicas_max_per_node) task["Placement"]["MaxReplicas"] = *replicas_max_per_node;
  apply_log_driver(log_driver, log_options, task, "/LogDriver");
  apply_defaults(spec);
  for (const auto& [path, value] : plain) {
    const Json json = option_json(value);
    if (!json.is_null()) spec[Json::json_pointer(path)] = json;
  }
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
  if ((is("ReplicatedJob") || is("GlobalJob")) &&
      (sets_below("/UpdateConfig") || sets_below("/RollbackConfig"))) {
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
