// Service and ServiceSpec. A request without a mode or count means one replica. A mode's numbers
// are always printed, because clients need them for their displays.
//
// Endpoint, UpdateStatus and JobStatus are set by the managers, and ignored in requests.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

#include "core/model/modes.hpp"

namespace skep::docker_json {

template <>
struct Words<model::UpdateFailureAction> {
  static constexpr std::pair<model::UpdateFailureAction, std::string_view> kWords[] = {
      {model::UpdateFailureAction::pause, "pause"},
      {model::UpdateFailureAction::proceed, "continue"},
      {model::UpdateFailureAction::rollback, "rollback"},
  };
};

template <>
struct Words<model::UpdateOrder> {
  static constexpr std::pair<model::UpdateOrder, std::string_view> kWords[] = {
      {model::UpdateOrder::stop_first, "stop-first"},
      {model::UpdateOrder::start_first, "start-first"},
  };
};

namespace {

// Mode's members, in the order of the variant.
const std::pair<std::string_view, model::Mode> kModeMembers[] = {
    {"Replicated", model::Replicated()},
    {"Global", model::Global()},
    {"ReplicatedJob", model::ReplicatedJob()},
    {"GlobalJob", model::GlobalJob()},
};

Status parse_numbers(const Json& json, model::Mode& mode, const Path& path) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  const auto parse = [&](std::string_view name, uint64_t& number) -> Status {
    const Json* given = find_member(json, name);
    return given ? Codec<uint64_t>::parse(*given, number, Path{&path, name}) : Status();
  };
  if (auto* replicated = std::get_if<model::Replicated>(&mode)) {
    return parse("Replicas", replicated->replicas);
  }
  auto* job = std::get_if<model::ReplicatedJob>(&mode);
  if (job == nullptr) return {};
  SKEP_TRY(parse("MaxConcurrent", job->max_concurrent));
  job->total_completions = job->max_concurrent;  // Docker's default
  return parse("TotalCompletions", job->total_completions);
}

Status parse_mode(const Json& json, model::ServiceSpec& spec, const Path& path) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  bool found = false;
  for (const auto& [name, mode] : kModeMembers) {
    const Json* member = find_member(json, name);
    if (!member) continue;
    if (std::exchange(found, true)) return wrong_value(path, "must specify only one service mode");
    spec.mode = mode;
    SKEP_TRY(parse_numbers(*member, spec.mode, Path{&path, name}));
  }
  return {};
}

void print_mode(const model::ServiceSpec& spec, Writer& out) {
  const auto numbers = [&] {
    if (const auto* replicated = std::get_if<model::Replicated>(&spec.mode)) {
      out.member("Replicas", replicated->replicas);
    } else if (const auto* job = std::get_if<model::ReplicatedJob>(&spec.mode)) {
      out.member("MaxConcurrent", job->max_concurrent);
      out.member("TotalCompletions", job->total_completions);
    }
  };
  out.object([&] { out.object(kModeMembers[spec.mode.index()].first, numbers); });
}

void print_update_status(const ServiceView& service, Writer& out) {
  if (!service.rollout) return;
  const model::Rollout& rollout = *service.rollout;
  out.object([&] {
    out.member("State", std::string(model::update_state_name(rollout)));
    out.member("StartedAt", rollout.started_at);
    if (rollout.completed_at) out.member("CompletedAt", rollout.completed_at);
    out.member("Message", service.rollout_message);
    out.member("Canary", rollout.canary, Show::if_not_empty);
    out.member("Stage", service.rollout_stage, Show::if_not_empty);
    if (rollout.is_incomplete()) out.member("Incomplete", true);
  });
}

void print_job_status(const ServiceView& service, Writer& out) {
  if (!service.job) return;
  out.object([&] {
    out.object("JobIteration", [&] { out.member("Index", service.job->iteration); });
    out.member("LastExecution", service.job->last_execution);
    if (service.job->skipped) out.member("Skipped", service.job->skipped);
  });
}

// Older clients put the networks beside the template. They are moved into it, unless it has its own.
Status parse_old_networks(const Json& json, model::ServiceSpec& spec, const Path& path) {
  if (!spec.task.networks.empty()) return {};
  SKEP_TRY(Codec<std::vector<model::NetworkAttachment>>::parse(json, spec.task.networks, path));
  if (!spec.task.networks.empty()) spec.as_given.erase("/TaskTemplate/Networks");
  return {};
}

void print_endpoint_spec(const ServiceView& service, Writer& out) {
  out.print(service.spec.endpoint.value_or(model::EndpointSpec{}));
}

std::span<const Field<ServiceView>> endpoint_rows() {
  using T = ServiceView;
  static const Field<T> rows[] = {
      shown<T>("Spec", &print_endpoint_spec),
      field<T, &T::ports>("Ports", Show::if_not_empty),
      field<T, &T::virtual_ips>("VirtualIPs", Show::if_not_empty),
  };
  return rows;
}

}  // namespace

std::span<const Field<model::UpdateConfig>> Table<model::UpdateConfig>::fields() {
  using T = model::UpdateConfig;
  static const Field<T> rows[] = {
      field<T, &T::parallelism>("Parallelism"),
      field<T, &T::delay>("Delay", Show::if_not_empty),
      field<T, &T::failure_action>("FailureAction"),
      {"Monitor", Show::if_not_empty,
       [](const Json& json, T& update, const Path& path) -> Status {
         model::Nanoseconds monitor{0};
         SKEP_TRY(Codec<model::Nanoseconds>::parse(json, monitor, path));
         if (monitor.count() != 0) update.monitor = monitor;  // 0 is "the default"
         return {};
       },
       [](const T& update, Writer& out) { out.print(update.monitor); }},
      field<T, &T::max_failure_ratio>("MaxFailureRatio"),
      field<T, &T::order>("Order"),
  };
  return rows;
}

// In Docker's structs, an absent Parallelism is 0 (all at once) and an absent Monitor means the
// default.
Status Codec<model::UpdateConfig>::parse(const Json& json, model::UpdateConfig& out,
                                         const Path& path) {
  out.parallelism = 0;
  SKEP_TRY(
      parse_fields<model::UpdateConfig>(json, out, path, Table<model::UpdateConfig>::fields()));
  if (!find_member(json, "Monitor")) note_given(Path{&path, "Monitor"}, nullptr);
  return {};
}

void Codec<model::UpdateConfig>::print(const model::UpdateConfig& value, Writer& out) {
  print_fields<model::UpdateConfig>(value, Table<model::UpdateConfig>::fields(), out);
}

std::span<const Field<model::ServiceSpec>> Table<model::ServiceSpec>::fields() {
  using T = model::ServiceSpec;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name"),
      field<T, &T::labels>("Labels"),
      field<T, &T::task>("TaskTemplate"),
      {"Networks", Show::if_not_empty, &parse_old_networks},  // must follow the template
      {"Mode", Show::always, &parse_mode, &print_mode},
      field<T, &T::update>("UpdateConfig", Show::if_not_null),
      field<T, &T::rollback>("RollbackConfig", Show::if_not_null),
      field<T, &T::endpoint>("EndpointSpec", Show::if_not_null),
  };
  return rows;
}

Status Codec<model::ServiceSpec>::parse(const Json& json, model::ServiceSpec& out,
                                        const Path& path) {
  Path noting = path;
  noting.given = &out.as_given;
  return parse_fields<model::ServiceSpec>(json, out, noting, Table<model::ServiceSpec>::fields());
}

void Codec<model::ServiceSpec>::print(const model::ServiceSpec& value, Writer& out) {
  out.as_given(value.as_given, [&] {
    print_fields<model::ServiceSpec>(value, Table<model::ServiceSpec>::fields(), out);
  });
}

std::span<const Field<model::TaskCounts>> Table<model::TaskCounts>::fields() {
  using T = model::TaskCounts;
  static const Field<T> rows[] = {
      field<T, &T::running>("RunningTasks"),
      field<T, &T::desired>("DesiredTasks"),
      field<T, &T::completed>("CompletedTasks"),
  };
  return rows;
}

std::span<const Field<ServiceView>> Table<ServiceView>::fields() {
  using T = ServiceView;
  static const Field<T> rows[] = {
      field<T, &T::id>("ID"),
      version_row<T, &T::meta>(),
      created_row<T, &T::meta>(),
      updated_row<T, &T::meta>(),
      field<T, &T::spec>("Spec"),
      field<T, &T::previous>("PreviousSpec", Show::if_not_null),
      group<T, &endpoint_rows>("Endpoint"),
      shown<T>("UpdateStatus", &print_update_status, Show::if_not_null),
      field<T, &T::waits_for>("WaitsFor", Show::if_not_empty),
      field<T, &T::counts>("ServiceStatus", Show::if_not_null),
      shown<T>("JobStatus", &print_job_status, Show::if_not_null),
  };
  return rows;
}

Result<model::ServiceSpec> parse_service_spec(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("ServiceSpec", json));
  SKEP_TRY(refuse_unsupported_mounts(json));
  SKEP_TRY(refuse_unsupported_in_list("Port", json, "EndpointSpec.Ports"));
  SKEP_TRY(
      refuse_unsupported_in_list("ConfigReference", json, "TaskTemplate.ContainerSpec.Configs"));
  model::ServiceSpec spec;
  SKEP_TRY(Codec<model::ServiceSpec>::parse(json, spec, Path{}));
  return spec;
}

std::string service_to_json(const ServiceView& service) {
  return value_text(service);
}

model::ServiceSpec with_defaults(model::ServiceSpec spec) {
  if (!spec.task.restart) spec.task.restart.emplace();
  if (!spec.task.restart->delay) spec.task.restart->delay = std::chrono::seconds(5);
  if (!spec.task.container.stop_grace_period) {
    spec.task.container.stop_grace_period = std::chrono::seconds(10);
  }
  // Clients send this spec back, and a job with update settings would be refused.
  if (!model::is_job(spec.mode)) {
    if (!spec.update) spec.update.emplace();
    if (!spec.rollback) spec.rollback.emplace();
  }
  if (!spec.endpoint) spec.endpoint.emplace();
  // An absent or empty Monitor asks for the default, which the spec holds.
  std::erase_if(spec.as_given, [](const auto& entry) { return entry.first.ends_with("/Monitor"); });
  return spec;
}

}  // namespace skep::docker_json
