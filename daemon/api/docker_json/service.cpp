// Parses and prints Docker's Service and ServiceSpec. A request without Mode or Replicas means one
// replica. The counts in Mode, such as Replicas, are always printed, because clients display them.
//
// Endpoint, UpdateStatus and JobStatus are set by the managers, and ignored in requests.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/serving.hpp"
#include "daemon/api/docker_json/tables.hpp"

#include "core/rules/modes.hpp"

namespace skep::docker_json {

SKEP_NAMES(model::UpdateFailureAction, Case::exact, {E::pause, "pause"}, {E::proceed, "continue"},
           {E::rollback, "rollback"});
SKEP_NAMES(model::UpdateOrder, Case::exact, {E::stop_first, "stop-first"},
           {E::start_first, "start-first"});

namespace {

// The fields of Mode, in the order of the alternatives of model::Mode.
const std::pair<std::string_view, model::Mode> kModeFields[] = {
    {"Replicated", model::Replicated()},
    {"Global", model::Global()},
    {"ReplicatedJob", model::ReplicatedJob()},
    {"GlobalJob", model::GlobalJob()},
};

Status parse_numbers(const Json& json, model::Mode& mode, const Path& path) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  if (auto* replicated = std::get_if<model::Replicated>(&mode)) {
    return parse_field(json, "Replicas", replicated->replicas, path);
  }
  auto* job = std::get_if<model::ReplicatedJob>(&mode);
  if (job == nullptr) return {};
  SKEP_TRY(parse_field(json, "MaxConcurrent", job->max_concurrent, path));
  job->total_completions = job->max_concurrent;  // Docker's default
  return parse_field(json, "TotalCompletions", job->total_completions, path);
}

Status parse_mode(const Json& json, model::ServiceSpec& spec, const Path& path) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  bool found = false;
  for (const auto& [name, mode] : kModeFields) {
    const Json* member = find_field(json, name);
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
      out.field("Replicas", replicated->replicas);
    } else if (const auto* job = std::get_if<model::ReplicatedJob>(&spec.mode)) {
      out.field("MaxConcurrent", job->max_concurrent);
      out.field("TotalCompletions", job->total_completions);
    }
  };
  out.object([&] { out.object(kModeFields[spec.mode.index()].first, numbers); });
}

void print_update_status(const ServiceView& service, Writer& out) {
  if (service.job && (service.job->schedule || service.job->idle)) {
    // Docker's client would wait for the job's tasks, unless it sees a completed update.
    return out.object([&] {
      out.field("State", std::string("completed"));
      out.field("Message", std::string("changes apply to the job's next run"));
    });
  }
  if (!service.rollout) return;
  const model::Rollout& rollout = *service.rollout;
  out.object([&] {
    out.field("State", std::string(model::update_state_name(rollout)));
    out.field("StartedAt", rollout.started_at);
    if (rollout.completed_at) out.field("CompletedAt", rollout.completed_at);
    out.field("Message", service.rollout_message);
    out.field("Canary", rollout.canary, Show::if_not_empty);
    out.field("Stage", service.rollout_stage, Show::if_not_empty);
    if (rollout.is_incomplete()) out.field("Incomplete", true);
  });
}

void print_job_status(const ServiceView& service, Writer& out) {
  if (!service.job) return;
  out.object([&] {
    out.object("JobIteration", [&] { out.field("Index", service.job->iteration); });
    out.field("LastExecution", service.job->last_execution);
    if (service.job->skipped) out.field("Skipped", service.job->skipped);
    if (service.job->idle) out.field("Idle", service.job->idle);
    if (service.job->schedule) out.field("NextExecution", service.job->schedule->next);
    out.field("Failure", service.job->failure, Show::if_not_empty);
  });
}

// Older clients send Networks beside TaskTemplate. This moves them into the template, unless the
// template lists networks itself.
Status parse_old_networks(const Json& json, model::ServiceSpec& spec, const Path& path) {
  if (!spec.task.networks.empty()) return {};
  SKEP_TRY(Codec<std::vector<model::NetworkAttachment>>::parse(json, spec.task.networks, path));
  if (!spec.task.networks.empty()) spec.as_given.erase("/TaskTemplate/Networks");
  return {};
}

void print_endpoint_spec(const ServiceView& service, Writer& out) {
  out.print(service.spec->endpoint.value_or(model::EndpointSpec{}));
}

// A spec that the view shares with the store. A null pointer prints nothing.
struct SharedSpec {
  using Pointer = std::shared_ptr<const model::ServiceSpec>;
  static Status parse(const Json& json, Pointer& out, const Path& path) {
    const auto spec = std::make_shared<model::ServiceSpec>();
    out = spec;
    return ByType::parse(json, *spec, path);
  }
  static void print(const Pointer& spec, Writer& out) {
    if (spec) out.print(*spec);
  }
};

const Rows<ServiceView> kEndpointRows = {
    {"Spec", &print_endpoint_spec},
    {"Ports", SKEP_AT(ports), Show::if_not_empty},
    {"VirtualIPs", SKEP_AT(virtual_ips), Show::if_not_empty},
};

}  // namespace

SKEP_TABLE(model::UpdateConfig) = {
    {"Parallelism", SKEP_AT(parallelism)},
    {"Delay", SKEP_AT(delay), Show::if_not_empty},
    {"FailureAction", SKEP_AT(failure_action)},
    {"Monitor", SKEP_AS(DefaultIfZero, monitor), Show::if_not_empty},
    {"MaxFailureRatio", SKEP_AT(max_failure_ratio)},
    {"Order", SKEP_AT(order)},
};

// Parses an UpdateConfig as Docker does: an absent Parallelism means 0 (update all tasks at once),
// while an absent Monitor keeps its default value.
template <>
Status Codec<model::UpdateConfig>::parse(const Json& json, model::UpdateConfig& out,
                                         const Path& path) {
  out.parallelism = 0;
  SKEP_TRY(parse_fields(json, out, path));
  if (!find_field(json, "Monitor")) note_given(Path{&path, "Monitor"}, nullptr);
  // Where these are left open, skep chooses (core/rules/serving.hpp).
  for (const char* name : {"FailureAction", "Order"}) {
    const Json* given = find_field(json, name);
    if (!given || is_blank(*given)) note_given(Path{&path, name}, nullptr);
  }
  return {};
}

SKEP_TABLE(model::ServiceSpec) = {
    {"Name", SKEP_AT(name)},
    {"Labels", SKEP_AT(labels)},
    {"TaskTemplate", SKEP_AT(task)},
    {"Networks", &parse_old_networks, nullptr, Show::if_not_empty},  // must follow the template
    {"Mode", &parse_mode, &print_mode},
    {"UpdateConfig", SKEP_AT(update), Show::if_not_null},
    {"RollbackConfig", SKEP_AT(rollback), Show::if_not_null},
    {"EndpointSpec", SKEP_AT(endpoint), Show::if_not_null},
};

Status Codec<model::ServiceSpec>::parse(const Json& json, model::ServiceSpec& out,
                                        const Path& path) {
  Path noting = path;
  noting.given = &out.as_given;
  return parse_fields(json, out, noting);
}

void Codec<model::ServiceSpec>::print(const model::ServiceSpec& value, Writer& out) {
  out.as_given(value.as_given, [&] { print_fields(value, Table<model::ServiceSpec>::kRows, out); });
}

SKEP_TABLE(model::TaskCounts) = {
    {"RunningTasks", SKEP_AT(running)},
    {"DesiredTasks", SKEP_AT(desired)},
    {"CompletedTasks", SKEP_AT(completed)},
};

SKEP_TABLE(ServiceView) = {
    {"ID", SKEP_AT(id)},
    SKEP_META_ROWS(meta),
    {"Spec", SKEP_AS(SharedSpec, spec)},
    {"PreviousSpec", SKEP_AS(SharedSpec, previous)},
    {"Endpoint", &kEndpointRows},
    {"UpdateStatus", &print_update_status, Show::if_not_null},
    {"WaitsFor", SKEP_AT(waits_for), Show::if_not_empty},
    {"ServiceStatus", SKEP_AT(counts), Show::if_not_null},
    {"JobStatus", &print_job_status, Show::if_not_null},
};

Result<model::ServiceSpec> parse_service_spec(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("ServiceSpec", json));
  SKEP_TRY(refuse_unsupported_mounts(json));
  SKEP_TRY(refuse_unsupported_in_list("Port", json, "EndpointSpec.Ports"));
  SKEP_TRY(
      refuse_unsupported_in_list("ConfigReference", json, "TaskTemplate.ContainerSpec.Configs"));
  return parse_body<model::ServiceSpec>(json);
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
  // Show no default update or rollback settings for a job. Clients send this spec back when they
  // update the service, and a job with such settings is refused.
  if (!model::is_job(spec.mode)) {
    const bool updates_overlap = model::starts_first_by_default(spec, model::Direction::update);
    const bool rollbacks_overlap = model::starts_first_by_default(spec, model::Direction::rollback);
    if (!spec.update) spec.update.emplace();
    if (!spec.rollback) spec.rollback.emplace();
    if (updates_overlap) spec.update->order = model::UpdateOrder::start_first;
    if (rollbacks_overlap) spec.rollback->order = model::UpdateOrder::start_first;
  }
  if (!spec.endpoint) spec.endpoint.emplace();
  // `as_given` makes absent or empty fields print as the client sent them. Drop its entries for
  // these fields, so that their default values are printed instead.
  std::erase_if(spec.as_given, [](const auto& entry) {
    return entry.first.ends_with("/Monitor") || entry.first.ends_with("Config/FailureAction") ||
           entry.first.ends_with("Config/Order");
  });
  return spec;
}

}  // namespace skep::docker_json
