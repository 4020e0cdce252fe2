// Validates the specs of services, containers, networks, nodes and files. The rules follow the
// order of the API's fields, so the error refers to the first invalid field in the spec.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/validate.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <optional>
#include <string>
#include <tuple>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "core/model/stack.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/features.hpp"
#include "core/rules/generic_resources.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/log_drivers.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/task_templates.hpp"
#include "core/rules/ties.hpp"
#include "core/templates/template.hpp"

namespace skep::model {
namespace {

constexpr std::string_view kReservedPrefix = "skep.";
// Settings that skep keeps in a service's labels. Unless a feature has them, other labels with the
// reserved prefix are rejected, because an error is better than a label that silently does nothing.
constexpr std::array kKnownReservedLabels = {kProgressDeadlineLabel,
                                             kDrainTimeLabel,
                                             kRollbackWithinLabel,
                                             kNodeLossGraceLabel,
                                             kApiLabel,
                                             kDeviceLabel,
                                             kPrivilegedLabel,
                                             kPidLabel,
                                             kRouterLabel,
                                             kNetworkOfLabel,
                                             kAllowLabel,
                                             kVolumesLabel,
                                             kVolumeOverlapLabel,
                                             kOnDrainLabel,
                                             kGroupLabel,
                                             kScheduleLabel,
                                             kAnonymousVolumesLabel,
                                             kAddressLabel,
                                             kStoppedLabel,
                                             kAttendedLabel,
                                             std::string_view(kStartupLabel),
                                             std::string_view(kWrittenForLabel),
                                             std::string_view(kDependsOnLabel)};

// Service labels that take one of two values: the name, and then the values.
constexpr std::array<std::string_view, 3> kChoiceLabels[] = {
    {kApiLabel, "host", "read"},         {kWrittenForLabel, "machine", "swarm"},
    {kStartupLabel, "compose", "swarm"}, {kAnonymousVolumesLabel, "keep", "remove"},
    {kOnDrainLabel, "stay", "stop"},     {kVolumeOverlapLabel, "allow", "prevent"},
};

tl::unexpected<Error> refuse(std::string_view field, std::string_view why) {
  return fail(ErrorKind::invalid, std::string(field) + ": " + std::string(why));
}

// Adding a longer duration to a timestamp could overflow 64 bits of nanoseconds.
constexpr Nanoseconds kLongestDuration = std::chrono::hours(10 * 365 * 24);

Status validate_duration(std::string_view field, Nanoseconds length) {
  if (length.count() < 0) return refuse(field, "must not be negative");
  if (length > kLongestDuration) return refuse(field, "must be at most 87600h, ten years");
  return {};
}

// Whether `name` has only letters and digits, with '-', '_' and '.' inside.
bool has_name_characters(std::string_view name) {
  return !name.empty() && is_alphanumeric(name, "-_.") &&
         is_alphanumeric(std::string{name.front(), name.back()});
}

tl::unexpected<Error> refuse_label(const Labels::value_type& label, const std::string& why) {
  return refuse("Labels", "label '" + label.first + "' is '" + label.second + "'; " + why);
}

std::string advice_for_label(const std::string& unknown) {
  std::vector<std::string> known(kKnownReservedLabels.begin(), kKnownReservedLabels.end());
  for (const FeatureRules* feature : feature_rules()) {
    for (const FeatureLabel& label : feature->labels) known.emplace_back(label.name);
  }
  const std::optional<std::string> meant = nearest_word(unknown, known);
  return meant ? "did you mean " + *meant + "?" : "check its spelling, or use another prefix";
}

Status validate_labels(std::string_view field, const Labels& labels, bool reserved_known) {
  if (labels.size() > kLabelsMax) return refuse(field, "more than 1024 labels");
  for (const auto& [key, value] : labels) {
    if (key.empty()) return refuse(field, "a label has an empty name");
    if (!key.starts_with(kReservedPrefix) || key == kOriginalNameLabel) continue;
    if (std::ranges::count(kKnownReservedLabels, key) == 0 && !find_feature_label(key)) {
      return refuse(field, "label '" + key + "' is in the reserved range skep. and not known; " +
                               advice_for_label(key));
    }
    if (!reserved_known) {
      return refuse(field, "label '" + key +
                               "' belongs on the service: use its --label, or deploy.labels in a "
                               "stack file");
    }
  }
  return {};
}

Status validate_resources(const std::string& field, const Resources& r) {
  if (r.nano_cpus != 0 && r.nano_cpus < kNanoCpusMin) {
    return refuse(field + ".NanoCPUs", "must be 0 or at least 1000000, a thousandth of a CPU");
  }
  if (r.memory_bytes != 0 && r.memory_bytes < kMemoryBytesMin) {
    return refuse(field + ".MemoryBytes", "must be 0 or at least 4 MiB (4194304)");
  }
  if (r.pids < 0) return refuse(field + ".Pids", "must not be negative");
  return {};
}

Status validate_task_resources(const TaskSpec& task) {
  constexpr std::string_view kField = "TaskTemplate.Resources";
  if (task.limits) SKEP_TRY(validate_resources(std::string(kField) + ".Limits", *task.limits));
  if (task.limits && !task.limits->generic.empty()) {
    return refuse(std::string(kField) + ".Limits.GenericResources", "can only be reserved");
  }
  if (!task.reservations) return {};
  const std::string field = std::string(kField) + ".Reservations";
  SKEP_TRY(validate_resources(field, *task.reservations));
  const Status generic = validate_generic_reservations(task.reservations->generic);
  if (!generic) return fail(generic.error().within(field + ".GenericResources"));
  if (!task.limits) return {};
  if (task.limits->memory_bytes != 0 &&
      task.reservations->memory_bytes > task.limits->memory_bytes) {
    return refuse(field + ".MemoryBytes", "must not be above the limit");
  }
  if (task.limits->nano_cpus != 0 && task.reservations->nano_cpus > task.limits->nano_cpus) {
    return refuse(field + ".NanoCPUs", "must not be above the limit");
  }
  return {};
}

Status validate_swap(const TaskSpec& task) {
  const std::string field = "TaskTemplate.Resources.";
  const int64_t swappiness = task.container.swappiness.value_or(-1);
  if (swappiness < -1 || swappiness > 100)
    return refuse(field + "MemorySwappiness", "must be between 0 and 100, or -1");
  if (!task.container.swap_bytes) return {};
  const int64_t memory = task.limits ? task.limits->memory_bytes : 0;
  if (memory == 0) return refuse(field + "SwapBytes", "needs a memory limit");
  if (*task.container.swap_bytes < -1 || *task.container.swap_bytes > INT64_MAX - memory) {
    return refuse(field + "SwapBytes", "must be a size, or -1 for no limit");
  }
  return {};
}

Status validate_restart(const RestartPolicy& policy) {
  constexpr std::string_view kField = "TaskTemplate.RestartPolicy";
  if (policy.delay) SKEP_TRY(validate_duration(std::string(kField) + ".Delay", *policy.delay));
  return validate_duration(std::string(kField) + ".Window", policy.window);
}

Status validate_update(std::string_view field, const UpdateConfig& update) {
  const std::string name(field);
  SKEP_TRY(validate_duration(name + ".Delay", update.delay));
  SKEP_TRY(validate_duration(name + ".Monitor", update.monitor));
  if (!(update.max_failure_ratio >= 0 && update.max_failure_ratio <= 1)) {
    return refuse(name + ".MaxFailureRatio", "must be between 0 and 1");
  }
  return {};
}

Status validate_env(const ContainerSpec& container) {
  for (const std::string& entry : container.env) {
    if (entry.empty() || entry.front() == '=') {
      return refuse("TaskTemplate.ContainerSpec.Env", "'" + entry + "' has no name");
    }
    if (entry.find('\0') != std::string::npos) {
      return refuse("TaskTemplate.ContainerSpec.Env", "an entry holds a zero byte");
    }
  }
  return {};
}

Status validate_privileges(const Privileges& privileges) {
  constexpr size_t kProfileBytesMax = 64 * 1024;  // four times Docker's default profile
  constexpr std::string_view kField = "TaskTemplate.ContainerSpec.Privileges.Seccomp.Profile";
  const std::string& profile = privileges.seccomp_profile;
  const bool custom = privileges.seccomp == SeccompMode::custom;
  if (custom && profile.empty()) return refuse(kField, "is required with the mode custom");
  if (!custom && !profile.empty()) return refuse(kField, "needs the mode custom");
  if (profile.size() > kProfileBytesMax) return refuse(kField, "must be at most 64 KiB");
  // Allow only the characters that an SELinux label can have. The label's level is also inserted
  // into a mount option, where arbitrary characters would be unsafe.
  const SelinuxContext& label = privileges.selinux;
  if (!is_alphanumeric(label.user + label.role + label.type, "_.-") ||
      !is_alphanumeric(label.level, "_.-:,")) {
    return refuse("TaskTemplate.ContainerSpec.Privileges.SELinuxContext",
                  "has a character that no label can have");
  }
  return {};
}

// Whether `text` is an IPv4 address, or roughly looks like an IPv6 address with an optional %zone.
bool is_ip_address(std::string_view text) {
  const std::string_view address = text.substr(0, text.find('%'));
  return Ipv4::parse(text) || (std::ranges::count(address, ':') >= 2 &&
                               address.find_first_not_of("0123456789abcdefABCDEF:.") == text.npos);
}

// Validates the settings that are written to /etc/hostname, /etc/hosts and /etc/resolv.conf.
Status validate_names(const ContainerSpec& container) {
  constexpr size_t kHostnameBytesMax = 64;  // the kernel's limit
  const std::string field = "TaskTemplate.ContainerSpec.";
  if (container.hostname.size() > kHostnameBytesMax) {
    return refuse(field + "Hostname", "must be at most 64 bytes");
  }
  const DnsConfig dns = container.dns.value_or(DnsConfig{});
  const std::pair<const char*, std::vector<std::string>> lines[] = {
      {"Hostname", {container.hostname}},
      {"Hosts", container.hosts},
      {"DNSConfig.Search", dns.search},
      {"DNSConfig.Options", dns.options}};
  for (const auto& [name, texts] : lines) {
    for (const std::string& text : texts) {
      if (text.find_first_of("\r\n") != std::string::npos)
        return refuse(field + name, "must not contain a line break");
    }
  }
  if (printable(container.hostname) != container.hostname)
    return refuse(field + "Hostname", "must be printable text");
  for (const std::string& host : container.hosts) {
    const std::string address = host.substr(0, host.find(' '));
    if (host.size() <= address.size() + 1 || !(is_ip_address(address) || address == "host-gateway"))
      return refuse(field + "Hosts", "'" + host + "' is not \"ADDRESS NAME\"");
  }
  for (const std::string& server : dns.nameservers) {
    if (!is_ip_address(server))
      return refuse(field + "DNSConfig.Nameservers", "'" + server + "' is not an IP address");
  }
  return {};
}

Status validate_health_check(const HealthCheck& check) {
  const std::string field = "TaskTemplate.ContainerSpec.Healthcheck.";
  // An empty `test` is valid: the image's health check command is then used.
  if (!check.test.empty() && check.test.front() != "NONE" && !is_health_command(check.test)) {
    return refuse(field + "Test", "must be NONE, or CMD or CMD-SHELL followed by a command");
  }
  const std::pair<const char*, Nanoseconds> times[] = {{"Interval", check.interval},
                                                       {"Timeout", check.timeout},
                                                       {"StartPeriod", check.start_period},
                                                       {"StartInterval", check.start_interval}};
  for (const auto& [name, time] : times) {
    SKEP_TRY(validate_duration(field + name, time));
    if (time.count() != 0 && time < kHealthTimeMin)
      return refuse(field + name, "must be 0 or at least 1ms");
  }
  if (check.retries < 0) return refuse(field + "Retries", "must not be negative");
  return {};
}

Status validate_log_driver(const LogDriver& driver) {
  const Result<LogSettings> settings = log_settings(driver);
  if (settings) return {};
  return fail(ErrorKind::invalid, "TaskTemplate.LogDriver." + settings.error().message);
}

// Limits the lengths of the lists that the leader scans for each node or task, on its event loop.
// For placement preferences, its memory use grows with the square of their number.
Status validate_scheduling_cost(const TaskSpec& task) {
  const Placement placement = task.placement.value_or(Placement());
  const auto is_templated = [](const Mount& mount) {
    return mount.type != MountType::bind && templates::is_template(mount.source);
  };
  size_t path_bytes = 0;
  for (const Mount& mount : task.container.mounts)
    path_bytes = std::max({path_bytes, mount.source.size(), mount.target.size()});
  const std::tuple<const char*, size_t, size_t> lists[] = {
      {"placement constraints", placement.constraints.size(), 256},
      {"placement preferences", placement.spread_over.size(), 16},
      {"platforms", placement.platforms.size(), 256},
      {"volumes that a template names", std::ranges::count_if(task.container.mounts, is_templated),
       16},
      {"templates in the names, labels and options of volumes",
       templates_of_leader(task.container).size(), 128},
      {"bytes in a mount's source or target", path_bytes, 4096},
      {"bytes of placement constraints", join(placement.constraints, "").size(), 32768},
      {"bytes of placement preferences", join(placement.spread_over, "").size(), 4096}};
  for (const auto& [noun, count, most] : lists) {
    if (count > most)
      return refuse("TaskTemplate", fmt::format("more than {} {}; use fewer", most, noun));
  }
  return {};
}

Status validate_task(const TaskSpec& task) {
  if (!task.runtime.empty() && task.runtime != "container") {
    return refuse("TaskTemplate.Runtime", "unknown runtime '" + task.runtime + "'");
  }
  SKEP_TRY(validate_scheduling_cost(task));
  SKEP_TRY(validate_task_resources(task));
  SKEP_TRY(validate_swap(task));
  SKEP_TRY(validate_network_attachments(task.networks));
  if (task.log_driver) SKEP_TRY(validate_log_driver(*task.log_driver));
  if (task.restart) SKEP_TRY(validate_restart(*task.restart));
  if (!task.placement) return {};
  const Result<std::vector<Constraint>> constraints =
      parse_constraints(task.placement->constraints);
  if (!constraints) return fail(constraints.error().within("TaskTemplate.Placement.Constraints"));
  return {};
}

}  // namespace

Status validate_name(std::string_view field, std::string_view name) {
  if (name.empty()) return refuse(field, "must not be empty");
  if (name.size() > kNameLengthMax) return refuse(field, "must be at most 63 characters");
  if (!has_name_characters(name) || name.find("..") != name.npos) {
    return refuse(field,
                  "'" + std::string(name) +
                      "' is not a valid name: letters and digits, with '-', '_' and '.' inside");
  }
  return {};
}

Status validate_image_reference(std::string_view field, std::string_view reference) {
  if (reference.empty()) return refuse(field, "an image is needed");
  const Result<ImageReference> parsed = parse_image_reference(reference);
  if (parsed || is_image_id(reference)) return {};
  return refuse(field, "'" + std::string(reference.substr(0, 200)) +
                           "' is not a valid image reference: " + parsed.error().message);
}

bool is_health_command(const std::vector<std::string>& test) {
  return test.size() >= 2 && (test[0] == "CMD" || test[0] == "CMD-SHELL") &&
         test[1].find_first_not_of(" \t\n") != std::string::npos;
}

namespace {

Result<std::optional<Nanoseconds>> duration_label(const Labels& labels, std::string_view name) {
  const auto label = labels.find(std::string(name));
  if (label == labels.end()) return std::nullopt;
  const Result<Nanoseconds> length = parse_duration(label->second);
  if (length && validate_duration("Labels", *length)) return *length;
  return refuse_label(*label, "expected a duration from 0s to 87600h, such as 2s");
}

Result<Nanoseconds> progress_deadline(const Labels& service_labels) {
  const auto label = service_labels.find(std::string(kProgressDeadlineLabel));
  if (label == service_labels.end()) return kProgressDeadlineDefault;
  const Result<Nanoseconds> length = parse_duration(label->second);
  if (length && length->count() > 0 && *length <= kLongestDuration) return *length;
  return refuse_label(*label, "expected a duration above zero, at most 87600h, such as 15m");
}

Result<std::optional<VolumePolicy>> parse_volume_policy(const ServiceSpec& spec) {
  const auto label = spec.labels.find(std::string(kVolumesLabel));
  if (label == spec.labels.end())
    return needs_snapshots(spec.labels) ? std::optional(VolumePolicy::pin) : std::nullopt;
  if (label->second == "pin") return VolumePolicy::pin;
  if (label->second == "share" && !is_global(spec.mode)) return VolumePolicy::pin;
  if (label->second == "move" && !is_global(spec.mode)) return VolumePolicy::move;
  const char* const why =
      is_global(spec.mode) ? "a global service's tasks never move" : "expected pin, share or move";
  return refuse_label(*label, why);
}

Result<std::vector<Dependency>> parse_dependencies(const Labels& labels) {
  constexpr size_t kDependenciesMax = 256;  // as many as a stack has services
  // In the order of Dependency::Condition.
  constexpr std::string_view kConditionWords[] = {"started", "healthy", "completed"};
  std::vector<Dependency> all;
  const auto label = labels.find(kDependsOnLabel);
  if (label == labels.end() || label->second.empty()) return all;
  const auto wrong = [&](const std::string& what) {
    return refuse("Labels", "label '" + label->first + "' has " + what);
  };
  for (const std::string& item : split(label->second, ',')) {
    const std::string name = item.substr(0, item.find(':'));
    const std::string word = name == item ? "started" : item.substr(name.size() + 1);
    const auto* words = std::ranges::find(kConditionWords, word);
    if (words == std::end(kConditionWords) || !validate_name("", name)) {
      return wrong(
          "'" + item +
          "'; expected SERVICE:started, SERVICE:healthy or SERVICE:completed, with commas");
    }
    if (all.size() == kDependenciesMax) return wrong("more than 256 services; name fewer");
    all.push_back({name, static_cast<Dependency::Condition>(words - kConditionWords)});
  }
  return all;
}

Status validate_mode(const ServiceSpec& spec) {
  const auto* replicated = std::get_if<Replicated>(&spec.mode);
  if (replicated && replicated->replicas > kReplicasMax) {
    return refuse("Mode.Replicated.Replicas", "must be at most 1000000");
  }
  const auto* job = std::get_if<ReplicatedJob>(&spec.mode);
  if (job && job->total_completions > kReplicasMax) {
    return refuse("Mode.ReplicatedJob.TotalCompletions", "must be at most 1000000");
  }
  if (is_job(spec.mode) && spec.update) {
    return refuse("UpdateConfig", "a job can't have one, since every update runs it again");
  }
  return {};
}

}  // namespace

bool traefik_routes_to_tasks(const Labels& service_labels) {
  bool labelled = false;
  for (const auto& [name, value] : service_labels) {
    const std::string key = lower_case(name);  // Traefik ignores its case
    if (!key.starts_with("traefik.")) continue;
    const bool on = value == "1" || value.starts_with('t') || value.starts_with('T');
    if (key == "traefik.enable" && !on) return false;
    // The second key is the label's name before Traefik 3, and the third its name in Traefik 1.
    const bool uses_virtual_ip = key == "traefik.swarm.lbswarm" ||
                                 key == "traefik.docker.lbswarm" ||
                                 key == "traefik.backend.loadbalancer.swarm";
    if (uses_virtual_ip && on) return false;
    labelled = true;
  }
  return labelled;
}

Result<Nanoseconds> drain_time(const Labels& service_labels) {
  SKEP_TRY_ASSIGN(const auto time, duration_label(service_labels, kDrainTimeLabel));
  if (time) return *time;
  if (traefik_routes_to_tasks(service_labels)) return kDrainBehindTraefik;
  Nanoseconds longest = kDrainDefault;
  for (const FeatureLabel* label : feature_labels_in(service_labels))
    longest = std::max(longest, label->drain_time);
  return longest;
}

Result<LabelSettings> parse_label_settings(const ServiceSpec& spec) {
  LabelSettings settings;
  SKEP_TRY_ASSIGN(settings.progress_deadline, progress_deadline(spec.labels));
  SKEP_TRY_ASSIGN(settings.drain_time, drain_time(spec.labels));
  SKEP_TRY_ASSIGN(settings.node_loss_grace, duration_label(spec.labels, kNodeLossGraceLabel));
  if (const auto label = spec.labels.find(std::string(kRollbackWithinLabel));
      label != spec.labels.end() && label->second != "off") {
    settings.rollback_within = parse_duration(label->second).value_or(Nanoseconds(-1));
    if (settings.rollback_within.count() < 0 || settings.rollback_within > std::chrono::hours(24))
      return refuse_label(*label, "expected a duration up to 24h, such as 10m, or off");
  }
  SKEP_TRY_ASSIGN(settings.volume_policy, parse_volume_policy(spec));
  SKEP_TRY_ASSIGN(settings.dependencies, parse_dependencies(spec.labels));
  SKEP_TRY(validate_group_label(spec));
  SKEP_TRY(validate_data_labels(spec.labels));
  for (const Mount& mount : spec.task.container.mounts) {
    if (mount.volume) SKEP_TRY(validate_data_labels(mount.volume->labels));
  }
  if (const auto label = spec.labels.find(std::string(kStoppedLabel)); label != spec.labels.end()) {
    if (parse_number<uint64_t>(label->second).value_or(UINT64_MAX) > kReplicasMax)
      return refuse_label(*label, "expected a number of replicas");
    settings.is_stopped = true;
  }
  const auto on_drain = spec.labels.find(std::string(kOnDrainLabel));
  settings.stays_on_drain = on_drain != spec.labels.end() && on_drain->second == "stay";
  if (settings.stays_on_drain && !std::holds_alternative<Global>(spec.mode) &&
      !is_system_name(spec.name))
    return refuse_label(*on_drain, "that needs the mode global");
  if (const auto label = spec.labels.find(std::string(kScheduleLabel));
      label != spec.labels.end()) {
    if (label->second != kScheduleOff) SKEP_TRY(parse_schedule(label->second));
    if (!is_job(spec.mode))
      return refuse_label(*label, "that needs the mode replicated-job or global-job");
    settings.schedule = label->second;
  }
  return settings;
}

Status validate_container_spec(const ContainerSpec& container) {
  const std::string field = "TaskTemplate.ContainerSpec";
  SKEP_TRY(validate_image_reference(field + ".Image", container.image));
  SKEP_TRY(validate_env(container));
  SKEP_TRY(validate_privileges(container.privileges));
  SKEP_TRY(validate_labels(field + ".Labels", container.labels, false));
  if (!container.stop_signal.empty() && !is_signal(container.stop_signal)) {
    return refuse(field + ".StopSignal",
                  "'" + container.stop_signal + "' is not a signal; examples: SIGTERM, 15");
  }
  if (container.stop_grace_period) {
    SKEP_TRY(validate_duration(field + ".StopGracePeriod", *container.stop_grace_period));
  }
  if (container.health_check) SKEP_TRY(validate_health_check(*container.health_check));
  SKEP_TRY(validate_names(container));
  if (!container.isolation.empty() && container.isolation != "default") {
    return refuse(field + ".Isolation", "only \"default\" exists on Linux");
  }
  if (container.oom_score_adj < -1000 || container.oom_score_adj > 1000) {
    return refuse(field + ".OomScoreAdj", "must be between -1000 and 1000");
  }
  for (const Ulimit& limit : container.ulimits) {
    if (limit.name.empty()) return refuse(field + ".Ulimits", "one has no name");
    if (limit.hard >= 0 && limit.soft > limit.hard) {
      return refuse(field + ".Ulimits", limit.name + ": soft is above hard");
    }
  }
  const Status mounts = validate_mounts(container.mounts);
  if (!mounts) return fail(mounts.error().within(field + ".Mounts"));
  return validate_file_references(container);
}

Status validate_standalone_task(const TaskSpec& task) {
  const ContainerSpec& container = task.container;
  // This copy is validated like a service's task, after `--link` and `--mac-address` have been
  // removed from it below. add_standalone_network() checks those two options.
  TaskSpec as_service = task;
  // A standalone container may have these two labels. Remove them from the copy `as_service`: the
  // checks below are written for services, and accept these labels only on the service itself, not
  // on its containers.
  for (const std::string_view own : {kRouterLabel, kAllowLabel})
    as_service.container.labels.erase(std::string(own));
  SKEP_TRY(validate_allowed_clients(container.labels, task));
  // A label about data speaks for the container's binds, which can have none of their own.
  const Labels about_data = data_labels_in(task.container.labels);
  SKEP_TRY(validate_data_labels(about_data));
  for (const auto& label : about_data) as_service.container.labels.erase(label.first);
  Status valid = validate_container_spec(as_service.container);
  for (NetworkAttachment& network : as_service.networks) {
    network.options.erase(kLinksOption);
    network.options.erase(kMacOption);
  }
  if (valid) valid = validate_task(as_service);
  if (!valid) {
    // The error message names the field by its path in a service spec. Drop these prefixes from the
    // path, because the request for a standalone container has no such JSON objects.
    std::string_view text = valid.error().message;
    for (const std::string_view part :
         {"TaskTemplate.", "ContainerSpec.", "Resources.", "Limits."}) {
      if (text.starts_with(part)) text.remove_prefix(part.size());
    }
    return fail(valid.error().kind, std::string(text));
  }
  for (const auto& label : container.labels) {
    if (label.first.starts_with(kTaskLabelPrefix))
      return refuse("Labels", "label '" + label.first + "' is reserved for tasks");
  }
  for (const auto& sysctl : container.sysctls) {
    if (joins(task, kHostNetwork) && sysctl.first.starts_with("net"))
      return refuse("Sysctls", "on the host network, " + sysctl.first + " is the node's");
  }
  constexpr int64_t kSharesMax = 262'144;  // the kernel's limit
  if (container.cpu_shares < 0 || container.cpu_shares == 1 || container.cpu_shares > kSharesMax)
    return refuse("CpuShares", "must be 0, or between 2 and 262144");
  if (container.cpuset_cpus.find_first_not_of("0123456789,-") != std::string::npos)
    return refuse("CpusetCpus", "expected numbers and ranges, such as 0-2,5");
  const int64_t memory = task.limits ? task.limits->memory_bytes : 0;
  const int64_t reservation = container.memory_reservation_bytes;
  if (reservation < 0 || (memory > 0 && reservation > memory))
    return refuse("MemoryReservation", "must be between 0 and the memory limit");
  return validate_devices("Devices", container.devices);
}

Status validate_service_spec(const ServiceSpec& spec) {
  if (!spec.name.empty()) SKEP_TRY(validate_name("Name", spec.name));
  SKEP_TRY(validate_labels("Labels", spec.labels, true));
  if (stack_name(spec.labels).size() > 255)  // the name is sent to the nodes once for each network
    return refuse("Labels", "a stack's name must be at most 255 bytes");
  SKEP_TRY(parse_label_settings(spec));
  for (const FeatureLabel* label : feature_labels_in(spec.labels)) {
    if (label->validate) SKEP_TRY(label->validate(spec));
  }
  SKEP_TRY(validate_allowed_clients(spec.labels, spec.task));
  for (const auto& [name, one, other] : kChoiceLabels) {
    const auto label = spec.labels.find(std::string(name));
    if (label == spec.labels.end() || label->second == one || label->second == other) continue;
    return refuse_label(*label, "expected " + std::string(one) + " or " + std::string(other));
  }
  const ContainerSpec& container = spec.task.container;
  SKEP_TRY(has_templates(container) ? try_templates(spec) : validate_container_spec(container));
  SKEP_TRY(validate_task(spec.task));
  SKEP_TRY(validate_mode(spec));
  if (spec.update) SKEP_TRY(validate_update("UpdateConfig", *spec.update));
  if (spec.rollback) SKEP_TRY(validate_update("RollbackConfig", *spec.rollback));
  if (spec.endpoint) SKEP_TRY(validate_endpoint(*spec.endpoint));
  SKEP_TRY(addressed_host_ports(spec));
  SKEP_TRY(validate_sidecar(spec));
  SKEP_TRY(validate_fixed_addresses(spec));
  return validate_host_network(spec);
}

Status validate_network_spec(const NetworkSpec& spec) {
  std::string name = spec.name;
  // As in Docker, only a bridge's name may have spaces inside.
  if (spec.driver == kBridgeNetwork) std::ranges::replace(name, ' ', '_');
  SKEP_TRY(validate_name("Name", name));
  SKEP_TRY(validate_labels("Labels", spec.labels, false));
  return validate_addressing(spec);
}

Status validate_cluster_networking(const Cluster& cluster) {
  for (const std::string& pool : cluster.address_pools)
    SKEP_TRY(parse_pool(pool, cluster.subnet_size));
  if (cluster.data_path_port < 1024 || cluster.data_path_port > 49151) {
    return refuse("DataPathPort", "must be between 1024 and 49151");
  }
  if (cluster.data_path_port == kEncryptionPort || cluster.data_path_port + 1 == kEncryptionPort) {
    return refuse("DataPathPort", "can't be 7945 or 7946: encrypted networks use UDP 7946");
  }
  return {};
}

Status validate_node_spec(const NodeSpec& spec) {
  constexpr size_t kSshTargetBytesMax = 512;  // a user, a DNS name and a port
  if (spec.ssh_target.size() > kSshTargetBytesMax || spec.ssh_target.starts_with('-') ||
      !is_alphanumeric(spec.ssh_target, "@.-_:[]%+"))
    return refuse("SSHTarget", "must be [USER@]HOST[:PORT]");
  if (!spec.name.empty()) SKEP_TRY(validate_name("Name", spec.name));
  Labels labels = spec.labels;
  const auto approval = labels.extract(kRenewalLabel);
  if (approval && approval.mapped() != "true")
    return refuse("Labels", "skep.allow-renewal can only be true");
  return validate_labels("Labels", labels, false);
}

Status validate_cluster_spec(const ClusterSpec& spec) {
  if (spec.name != "default") return refuse("Name", "the cluster's name is \"default\"");
  SKEP_TRY(validate_labels("Labels", spec.labels, false));
  if (spec.heartbeat_period < std::chrono::milliseconds(100)) {
    return refuse("Dispatcher.HeartbeatPeriod", "must be at least 100 ms");
  }
  SKEP_TRY(validate_duration("Dispatcher.HeartbeatPeriod", spec.heartbeat_period));
  SKEP_TRY(validate_duration("CAConfig.NodeCertExpiry", spec.node_cert_expiry));
  if (spec.node_cert_expiry < std::chrono::hours(1)) {
    return refuse("CAConfig.NodeCertExpiry", "must be at least one hour");
  }
  if (spec.snapshot_interval == 0) return refuse("Raft.SnapshotInterval", "must not be 0");
  if (spec.metrics_port > UINT16_MAX) return refuse("MetricsPort", "must be at most 65535");
  return {};
}

Status validate_file_spec(const FileKind& kind, const FileSpec& spec) {
  const std::string& name = spec.name;
  if (name.size() > kFileNameLengthMax || !has_name_characters(name)) {
    return refuse("Name",
                  "'" + name.substr(0, 200) +
                      "' is not a valid name: 1 to 64 letters, digits, '.', '-' and '_', with a "
                      "letter or digit at either end");
  }
  SKEP_TRY(validate_labels("Labels", spec.labels, false));
  if (spec.data.empty() || spec.data.size() > kind.data_bytes_max) {
    return refuse("Data", fmt::format("must be 1 to {} bytes", kind.data_bytes_max));
  }
  if (!spec.templating.empty() && spec.templating != "golang") {
    return refuse("Templating.Name", "the one known driver is \"golang\"");
  }
  return {};
}

namespace {

constexpr int kSignalMax = 64;
constexpr int kRealtimeOffsetMax = 30;  // from SIGRTMIN, 34 for programs, to SIGRTMAX
constexpr std::array<std::string_view, 34> kSignalNames = {
    "HUP",  "INT",  "QUIT", "ILL",    "TRAP", "ABRT",  "IOT",   "BUS",  "FPE",
    "KILL", "USR1", "SEGV", "USR2",   "PIPE", "ALRM",  "TERM",  "CHLD", "CLD",
    "CONT", "STOP", "TSTP", "TTIN",   "TTOU", "URG",   "XCPU",  "XFSZ", "PROF",
    "IO",   "POLL", "PWR",  "STKFLT", "SYS",  "WINCH", "VTALRM"};

// Whether `name` is a real-time signal, such as "RTMIN", "RTMIN+3" or "RTMAX-1".
bool is_realtime(std::string_view name) {
  const bool from_min = name.starts_with("RTMIN");
  if (!from_min && !name.starts_with("RTMAX")) return false;
  name.remove_prefix(5);
  if (name.empty()) return true;
  if (name.front() != (from_min ? '+' : '-')) return false;
  const std::optional<int> offset = parse_number<int>(name.substr(1));
  return offset && *offset >= 0 && *offset <= kRealtimeOffsetMax;
}

}  // namespace

bool is_signal(std::string_view text) {
  if (const std::optional<int> number = parse_number<int>(text))
    return *number >= 1 && *number <= kSignalMax;
  std::string name = upper_case(text);
  if (name.starts_with("SIG")) name.erase(0, 3);
  return std::ranges::find(kSignalNames, name) != kSignalNames.end() || is_realtime(name);
}

}  // namespace skep::model
