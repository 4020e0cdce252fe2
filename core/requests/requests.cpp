// The requests for services, nodes and the cluster. Each request is fully validated before any row
// is written.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/requests.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/allocator/capacity.hpp"
#include "core/allocator/networks.hpp"
#include "core/allocator/ports.hpp"
#include "core/data/where.hpp"
#include "core/identity/renewal.hpp"
#include "core/identity/rotation.hpp"
#include "core/model/codec/required_level.hpp"
#include "core/requests/feature_level.hpp"
#include "core/requests/job_requests.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/node_claims.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/features.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/redaction.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/serving.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/validate.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/files.hpp"
#include "core/store/passwords.hpp"
#include "core/store/transaction_codec.hpp"
#include "core/update/conditions.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"

namespace skep::requests {
namespace {

using model::NodeRole;
using model::NodeState;
using model::TaskState;

// For generated service names.
constexpr std::array<std::string_view, 16> kAdjectives = {
    "amber", "brisk", "calm", "daring", "eager",  "fabled", "gentle",  "humming",
    "ivory", "jolly", "keen", "lively", "mellow", "nimble", "patient", "quiet"};
constexpr std::array<std::string_view, 16> kNouns = {
    "apiary", "bramble", "clover", "drone",  "elder",  "forager", "garden", "heather",
    "hive",   "jasmine", "linden", "meadow", "nectar", "orchard", "pollen", "swarm"};

std::string made_up_name(const store::Draft& draft, model::IdSource& ids) {
  for (;;) {
    const model::IdBits bits = ids.next();
    std::string name(kAdjectives[bits.low % kAdjectives.size()]);
    name += "_";
    name += kNouns[(bits.low >> 8) % kNouns.size()];
    if (!draft.service_by_name(name)) return name;
    name += "_" + model::id_text(bits).substr(15);
    if (!draft.service_by_name(name)) return name;
  }
}

tl::unexpected<Error> out_of_sequence() {
  return fail(ErrorKind::conflict, "update out of sequence");
}

Status fits_an_entry(store::Change change, std::string_view what) {
  const size_t size = store::encode({{}, {std::move(change)}, {}}).size();
  if (size <= kRowBytesMax) return {};
  return fail(ErrorKind::too_large,
              fmt::format("{} of {} bytes is over the limit of {}", what, size, kRowBytesMax));
}

// Validates a client's spec, and fills in the fields that are derived from its ports and labels.
Status accept_spec(model::ServiceSpec& spec) {
  // Copy the host-mode ports into the task template, which is all that the node uses to publish
  // them. An invalid address label is rejected below.
  spec.task.host_ports = model::addressed_host_ports(spec).value_or(model::host_ports_of(spec));
  spec.task.allowed_clients.clear();
  if (!spec.task.host_ports.empty())
    spec.task.allowed_clients = model::stored_allowed_clients(spec.labels);
  spec.task.network_of = model::label_value(spec.labels, model::kNetworkOfLabel);
  SKEP_TRY(model::validate_service_spec(spec).map_error([&](Error error) {
    error.message =
        model::passwords_in(spec.task.container)(error.message);  // it may quote a label
    return error;
  }));
  SKEP_TRY_ASSIGN(spec.settings, model::parse_label_settings(spec));
  return fits_an_entry(store::SpecRow{{}, std::make_shared<const model::ServiceSpec>(spec)},
                       "a service spec");
}

// Truncates at a character boundary, so the result is still valid text.
std::string cut(std::string text, size_t end = kReportTextMax) {
  if (text.size() <= end) return text;
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80) --end;
  text.resize(end);
  return text;
}

Status check_reported_trust(const model::NodeTrust& trust) {
  // Reject control characters, because Docker's client prints the root certificates unescaped.
  const auto is_text = [](char byte) { return byte == '\n' || (byte >= ' ' && byte <= '~'); };
  if (!std::ranges::all_of(trust.roots_pem, is_text))
    return fail(ErrorKind::invalid, "the root certificates that a node reports aren't PEM text");
  const size_t size = trust.roots_pem.size() + trust.issuer.subject_der.size() +
                      trust.issuer.public_key_der.size() + trust.key_digest.size();
  if (size <= kTrustBytesMax) return {};
  return fail(ErrorKind::too_large, "the TLS information that a node reports is over 64 KiB");
}

// Stores a node's report of its root CAs and certificate. The reported key digest is accepted only
// if it matches the last certificate issued to the node; otherwise the stored digest stays.
void take_trust(model::Node& node, model::NodeTrust trust) {
  if (trust.key_digest.empty() || trust.key_digest != node.issued_key_digest)
    trust.key_digest = node.trust.key_digest;
  node.trust = std::move(trust);
}

Result<model::Node> copy_of_node(const store::View& view, model::NodeId id) {
  if (const store::Row<model::Node> node = view.node(id)) return *node;
  return fail(ErrorKind::not_found, "node " + id.str() + " not found");
}

Status may_be_worker(const store::Draft& draft, const model::Node& node) {
  const auto stays_manager = [&](const model::Node& other) {
    return other.id != node.id && other.spec.role == NodeRole::manager;
  };
  if (node.spec.role == NodeRole::worker || draft.first<model::Node>(stays_manager)) return {};
  return fail(ErrorKind::invalid,
              "attempting to demote the last manager of the swarm; promote another node first");
}

// Adds a removed node's certificate to the blocklist. Also checks the few entries that follow it in
// id order, and drops the expired ones. Node ids are random, so each call cleans a different part
// of the list, and every entry is checked eventually.
void block_certificate(store::Draft& draft, const model::Node& node, model::WallTime now) {
  constexpr size_t kOthersChecked = 8;
  const model::RemovedNodeId id{node.id.bits};
  std::vector<store::Row<model::RemovedNode>> others;
  draft.walk(id, [&](const store::Row<model::RemovedNode>& other) {
    others.push_back(other);
    return others.size() < kOthersChecked;
  });
  for (const store::Row<model::RemovedNode>& other : others) {
    // Forget a removed node once its certificate has expired, plus kBackdate: until then a node
    // whose clock is behind would still accept the certificate.
    if (other->until + identity::kBackdate < now) draft.erase(other->id);
  }
  draft.put(model::RemovedNode{id, {}, node.certificate_expires_at});
}

std::set<std::string> dependency_names(const model::ServiceSpec& spec) {
  std::set<std::string> names;
  for (const model::Dependency& one : spec.settings.dependencies) names.insert(one.service);
  return names;
}

// Those of the `reported` names that are of the task's slot. Its node isn't trusted.
std::vector<std::string> own_anonymous_volumes(const model::Task& task,
                                               const model::ServiceSpec& spec,
                                               std::vector<std::string> reported) {
  reported.resize(
      std::min(reported.size(), spec.task.container.mounts.size() + model::kImageVolumesMax));
  std::erase_if(reported,
                [](const std::string& name) { return !model::validate_volume_name(name); });
  return model::anonymous_volumes_among(task, spec, std::move(reported));
}

// Drops from `status` what the task's node may not say about its volumes. The list of anonymous volumes only
// grows, and a node's word can free a replica only from what is observed.
void vet_volumes(const model::Task& task, const model::ServiceSpec& spec,
                 model::TaskStatus& status) {
  std::vector<std::string> kept = task.status.anonymous_volumes;
  for (std::string& name : own_anonymous_volumes(task, spec, status.anonymous_volumes)) {
    if (std::ranges::count(kept, name) == 0 &&
        kept.size() < spec.task.container.mounts.size() + model::kImageVolumesMax)
      kept.push_back(std::move(name));
  }
  std::vector<std::string> unwritten;
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (model::is_observed(mount) && model::is_unwritten(status, mount.source))
      unwritten.push_back(mount.source);
  }
  for (std::string& name : own_anonymous_volumes(task, spec, status.unwritten_folders)) {
    if (task.observes_volumes && std::ranges::count(kept, name) == 0)
      unwritten.push_back(std::move(name));
  }
  status.anonymous_volumes = std::move(kept);
  status.unwritten_folders = std::move(unwritten);
}

// The conditions to store: those of `reported` that a node may write, and the leader's own from
// `stored`. The reported ones keep at most `text_bytes` of text together, and `ports_max` ports.
model::Conditions accepted_conditions(const model::Conditions& reported,
                                      const model::Conditions& stored, size_t text_bytes,
                                      size_t ports_max) {
  model::Conditions accepted;
  for (const model::TaskCondition& one : stored.all) {
    // A kind of a later version may be a node's, and nothing here would ever clear it.
    const bool is_known = !model::condition_name(one.kind).empty();
    if (is_known && !model::is_written_by_node(one.kind)) accepted.set(one);
  }
  for (const model::TaskCondition& one : reported.all) {
    if (!model::is_written_by_node(one.kind) || accepted.has(one.kind)) continue;
    model::TaskCondition kept{one.kind, cut(one.text, text_bytes), one.causes};
    kept.ports.assign(one.ports.begin(), one.ports.begin() + std::min(one.ports.size(), ports_max));
    text_bytes -= kept.text.size();
    ports_max -= kept.ports.size();
    accepted.set(std::move(kept));
  }
  return accepted;
}

// Limits the total size of the statuses of a node's live tasks. When the node is lost, drained or
// removed, all those tasks are rewritten at once, and that must fit the raft log. Small statuses
// are always accepted.
class ReportAllowance {
 public:
  ReportAllowance(const store::View& view, model::NodeId node) : view_(view), node_(node) {}

  // Shrinks a reported `status` if it would take the statuses of the node's tasks over kBytesMax in
  // total: truncates its texts, and keeps the port and volume lists of the stored status, `before`.
  void fit(model::TaskStatus& status, const model::TaskStatus& before) {
    if (status.state > TaskState::running || bytes_of(status) <= 4 * kShortTextBytes) return;
    if (!used_) {
      used_ = 0;
      view_.each_task_of_node(node_, [&](const store::Row<model::Task>& task) {
        if (!task->ended()) *used_ += bytes_of(task->status);
      });
    }
    *used_ += bytes_of(status);
    if (*used_ <= kBytesMax) return;
    status.message = cut(std::move(status.message), kShortTextBytes);
    status.conditions =
        accepted_conditions(status.conditions, before.conditions, kShortTextBytes, kFewPorts);
    status.host_ports = before.host_ports;
    status.nonlocal_volumes = before.nonlocal_volumes;
    status.anonymous_volumes = before.anonymous_volumes;
    status.unwritten_folders.clear();
  }

 private:
  static constexpr size_t kBytesMax = 4 << 20;
  static constexpr size_t kShortTextBytes = 128;
  static constexpr size_t kFewPorts = 16;

  static size_t bytes_of(const model::TaskStatus& status) {
    constexpr size_t kPortBytes = 24;
    constexpr size_t kNumberBytes = 3;
    size_t bytes = status.message.size() + kPortBytes * status.host_ports.size();
    for (const model::TaskCondition& one : status.conditions.all)
      bytes += one.text.size() + kNumberBytes * one.ports.size();
    for (const auto* names :
         {&status.nonlocal_volumes, &status.anonymous_volumes, &status.unwritten_folders}) {
      for (const std::string& name : *names) bytes += name.size();
    }
    return bytes;
  }

  const store::View& view_;
  model::NodeId node_;
  std::optional<size_t> used_;  // counted at the first large report
};

// Among a slot's ended tasks on one node, lets only `reported` and the two newest others keep their
// overlay addresses. Otherwise a node that never releases addresses would use up the subnet.
void limit_reserved_addresses(store::Draft& draft, const model::Task& reported) {
  constexpr size_t kOtherHoldersMax = 2;
  std::vector<store::Row<model::Task>> holders;
  draft.each_task_of_slot(reported.service, reported.slot,
                          [&](const store::Row<model::Task>& task) {
                            if (task->id != reported.id && task->node == reported.node &&
                                task->ended() && task->status.reserves_addresses)
                              holders.push_back(task);
                          });
  std::ranges::stable_sort(holders, {}, [](const auto& task) { return task->status.applied_at; });
  for (size_t at = 0; at + kOtherHoldersMax < holders.size(); ++at) {
    model::Task released = *holders[at];
    released.status.reserves_addresses = false;
    draft.put(std::move(released));
  }
}

// Refuses a user's service that uses a system object. A file's name can be trusted,
// because files_exist() compares it with the id. Requires: resolve_networks() has accepted `spec`.
Status refuse_system_objects(const store::View& view, const model::ServiceSpec& spec) {
  if (model::is_system_name(spec.name)) return {};
  // A task could pull a registry's image of that name, which would take the tag on its node.
  SKEP_TRY(model::refuse_system_name(model::familiar_image_name(spec.task.container.image)));
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : spec.task.container.*kind->references)
      SKEP_TRY(model::refuse_system_name(reference.name));
  }
  for (const model::NetworkAttachment& attachment : spec.task.networks) {
    const auto id = model::NetworkId::parse(attachment.target);
    if (const auto network = id ? view.network(*id) : nullptr)
      SKEP_TRY(model::refuse_system_name(network->spec.name));
  }
  return {};
}

Status check_metrics_port(const store::View& view, uint64_t number) {
  const model::Port port{static_cast<uint16_t>(number)};
  const auto services = view.tagged<model::Service>(store::port_tag(port));
  if (number == 0 || (services.empty() && model::host_access(port, port.number).empty())) return {};
  return fail(
      ErrorKind::conflict,
      "port " + std::to_string(number) + " is " +
          (services.empty() ? "reserved" : "published by service " + services.front()->name) +
          "; choose another for the metrics, such as 9323");
}

// Refuses a new mount of a volume that is declared for one stack, but is another's. `present` may be null.
Status refuse_squatted_volumes(const store::View& view, const model::ServiceSpec* present,
                               const model::ServiceSpec& spec) {
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (!mount.volume || mount.source.empty() ||
        (present &&
         std::ranges::count(present->task.container.mounts, mount.source, &model::Mount::source)))
      continue;
    for (const auto& record : data::named(view, mount.source))
      SKEP_TRY(refuse_squatted(view, "volume " + mount.source, record->owner,
                               model::stack_name(mount.volume->labels)));
  }
  if (present) return {};
  // A new service gets the anonymous volumes that a former one of its name has left.
  for (const auto& record : view.tagged<model::Data>(store::mounted_by_tag(spec.name))) {
    if (record->name.starts_with(spec.name + ".") &&
        record->owner != model::stack_name(spec.labels))
      SKEP_TRY(
          refuse_squatted(view, "the leftover volume " + record->name, record->owner, spec.name));
  }
  return {};
}

// Whether an update's new task has failed only because its node went down before it was ready. A boot's id is its
// time, by the clock that also dates the node's reports.
bool has_lost_its_start(const store::View& view, const model::Task& task,
                        const model::TaskStatus& status) {
  const store::Row<model::Node> node = view.node(task.node);
  return status.state == model::TaskState::failed && task.made_for.rollout && node &&
         task.status.state >= model::TaskState::ready &&
         task.status.state < model::TaskState::running && task.status.timestamp &&
         task.status.timestamp.unix_ns < static_cast<int64_t>(node->description.boot_id);
}

}  // namespace

void bootstrap_cluster(store::Draft& draft, model::Cluster cluster, model::Node first_manager,
                       model::NetworkId ingress_id) {
  model::Network ingress;
  ingress.id = ingress_id;
  ingress.spec.name = "ingress";
  ingress.ingress = true;
  cluster.feature_level = model::kNewestFeatureLevel;
  draft.put(std::move(cluster));
  draft.put(std::move(first_manager));
  allocator::allocate_ingress(draft, ingress);
  draft.put(std::move(ingress));
}

Result<model::ServiceId> create_service(store::Draft& draft, model::ServiceSpec spec,
                                        model::IdSource& ids,
                                        const std::set<std::string>& changing) {
  if (spec.name.empty()) spec.name = made_up_name(draft, ids);
  SKEP_TRY(accept_spec(spec));
  if (draft.service_by_name(spec.name)) {
    return fail(ErrorKind::conflict,
                "name conflicts with an existing object: service " + spec.name + " already exists");
  }
  SKEP_TRY(spec_is_readable(draft, spec));
  SKEP_TRY(resolve_networks(draft, spec.task));
  SKEP_TRY(refuse_system_objects(draft, spec));
  SKEP_TRY(allocator::check_fixed_addresses(draft, spec));
  SKEP_TRY(store::files_exist(draft, spec.task.container));
  SKEP_TRY(refuse_squatted_volumes(draft, nullptr, spec));
  SKEP_TRY(update::check_dependencies(draft, spec));
  SKEP_TRY(allocator::check_stored_bytes(draft, allocator::Storing::more));
  SKEP_TRY(allocator::check_capacity(draft, nullptr, spec));
  SKEP_TRY(model::features_admit(draft, spec));
  if (changing.empty()) SKEP_TRY(scheduler::check_group(scheduler::group_of(draft, spec)));
  model::Service service;
  service.id = model::ServiceId{ids.next()};
  service.name = spec.name;
  service.spec_version = 1;
  if (model::is_job(spec.mode)) service.job = model::JobStatus{service.spec_version, {}};
  if (spec.settings.schedule.empty()) {
    begin_wait(service, spec);
  } else {
    service.job->schedule.emplace();
    service.job->idle = true;
  }
  SKEP_TRY_ASSIGN(service.ports, allocator::allocate_ports(draft, service.id, spec));
  draft.put_spec({service.id, service.spec_version}, std::move(spec));
  draft.put(service);
  return service.id;
}

namespace {

Result<store::Row<model::Service>> service_of_version(const store::Draft& draft,
                                                      model::ServiceId id, uint64_t version) {
  const store::Row<model::Service> service = draft.service(id);
  if (!service) return fail(ErrorKind::not_found, "service " + id.str() + " not found");
  if (!service->meta.has_spec_of(version)) return out_of_sequence();
  return service;
}

// Fails if the service is in a canary update, and `task` is neither its current nor its previous
// task template. Any other template would start an ordinary update, which would spread the changes
// under test to all replicas without `skep service promote`.
Status canary_allows(const store::View& view, const model::Service& service,
                     const model::TaskSpec& task) {
  if (!model::has_canary(service)) return {};
  for (const uint64_t version : {service.spec_version, service.previous_spec_version}) {
    if (!update::replaces_tasks(view.spec({service.id, version})->task, task)) return {};
  }
  return fail(ErrorKind::precondition,
              "service " + service.name +
                  " has a canary; run `skep service promote` or `skep service abort` first");
}

// Like begin_update(), but for a job, which runs again if it was changed or has failed
// (docs/internals/planning.md#slots-and-jobs).
void begin_run(model::Service& job, const model::ServiceSpec& before, model::ServiceSpec after) {
  after.as_given = before.as_given;
  after.owner = before.owner;
  after.task.guarded_volumes = before.task.guarded_volumes;
  after.task.registry_auth = before.task.registry_auth;
  const bool failed = std::exchange(job.rollout, std::nullopt).has_value();
  if (!failed && after == before) return;
  job.job = model::JobStatus{job.spec_version + 1, {}};
  begin_wait(job, after);
}

}  // namespace

void begin_wait(model::Service& service, const model::ServiceSpec& spec) {
  const std::vector<model::Dependency>& dependencies = spec.settings.dependencies;
  if (!dependencies.empty()) service.wait = model::DependencyWait{dependencies.front()};
}

void begin_update(model::Service& service, const model::ServiceSpec& before,
                  const model::ServiceSpec& after) {
  if (model::is_rebalancing(service)) service.rollout.reset();  // its plan is out of date
  // The spec being replaced becomes the rollback target, unless it never ran. In that case the
  // existing target is kept (docs/internals/planning.md#updates).
  if (model::has_reached_spec(service)) service.previous_spec_version = service.spec_version;
  const auto last = std::exchange(service.rollout, std::nullopt);
  // If the last rollout hasn't succeeded, some slots may still have outdated tasks. So start a new
  // rollout to finish its work, even if this spec change alone would replace no task.
  const bool goes_on = last && !(last->reached && last->completed_at);
  if (update::replaces_tasks(before.task, after.task)) {
    begin_wait(service, after);
    service.rollout = model::Rollout{};
  } else if (goes_on) {
    service.rollout = model::Rollout{.canary = last->canary, .goes_back = last->goes_back};
  }
}

Status update_service(store::Draft& draft, model::ServiceId id, uint64_t version,
                      model::ServiceSpec spec) {
  return update_service_among(draft, id, version, std::move(spec), {});
}

Status update_service_among(store::Draft& draft, model::ServiceId id, uint64_t version,
                            model::ServiceSpec spec, const std::set<std::string>& changing) {
  SKEP_TRY_ASSIGN(const store::Row<model::Service> service, service_of_version(draft, id, version));
  SKEP_TRY(accept_spec(spec));
  const store::Row<model::ServiceSpec> present = draft.spec_of(*service);
  if (spec.name != present->name) {
    return fail(ErrorKind::unimplemented,
                "renaming services is not supported; create a service with the new name, and "
                "remove this one");
  }
  if (spec.mode.index() != present->mode.index()) {
    return fail(ErrorKind::unimplemented,
                "service mode change is not allowed; remove the service, and create it again in "
                "the new mode");
  }
  SKEP_TRY(spec_is_readable(draft, spec));
  SKEP_TRY(resolve_networks(draft, spec.task));
  SKEP_TRY(refuse_system_objects(draft, spec));
  SKEP_TRY(allocator::check_fixed_addresses(draft, spec));
  SKEP_TRY(store::files_exist(draft, spec.task.container));
  SKEP_TRY(refuse_squatted_volumes(draft, present.get(), spec));
  if (!present->owner.empty()) spec.owner = present->owner;
  if (dependency_names(spec) != dependency_names(*present))
    SKEP_TRY(update::check_dependencies(draft, spec));
  SKEP_TRY(allocator::check_stored_bytes(draft, *present, spec));
  SKEP_TRY(allocator::check_capacity(draft, present.get(), spec));
  SKEP_TRY(model::features_admit(draft, spec, changing));
  SKEP_TRY(canary_allows(draft, *service, spec.task));
  if (changing.empty()) SKEP_TRY(scheduler::check_group(scheduler::group_of(draft, spec)));
  model::Service updated = *service;
  SKEP_TRY_ASSIGN(updated.ports, allocator::allocate_ports(draft, id, spec));
  if (updated.is_scheduled() || !spec.settings.schedule.empty()) {
    change_schedule(draft, updated, spec);
  } else if (updated.job) {
    begin_run(updated, *present, spec);
  } else {
    begin_update(updated, *present, spec);
  }
  ++updated.spec_version;
  draft.put_spec({id, updated.spec_version}, std::move(spec));
  draft.put(updated);
  return {};
}

Status spec_is_readable(const store::View& view, const model::ServiceSpec& spec) {
  const codec::RequiredLevel required = codec::required_level(spec);
  return needs_level(view, required.managers, required.what);
}

Status rollback_service(store::Draft& draft, model::ServiceId id, uint64_t version) {
  SKEP_TRY_ASSIGN(const store::Row<model::Service> service, service_of_version(draft, id, version));
  if (service->job) {
    return fail(ErrorKind::invalid, "service " + service->name +
                                        " is a job, and a job can't be rolled back; use `skep "
                                        "service update` to run it with the earlier settings");
  }
  SKEP_TRY(allocator::check_stored_bytes(draft, allocator::Storing::replacement));
  return update::roll_back(draft, *service, update::Afterwards::swapped,
                           "manually requested rollback");
}

Status remove_service(store::Draft& draft, model::ServiceId id) {
  const store::Row<model::Service> service = draft.service(id);
  if (!service) return fail(ErrorKind::not_found, "service " + id.str() + " not found");
  draft.erase(id);
  forget_empty_stack(draft, model::stack_name(draft.spec_of(*service)->labels));
  return {};
}

Status update_node(store::Draft& draft, model::NodeId id, uint64_t version, model::NodeSpec spec) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  if (!node.meta.has_spec_of(version)) return out_of_sequence();
  const NodeRole wanted = spec.role;
  if (wanted == NodeRole::worker) SKEP_TRY(may_be_worker(draft, node));
  SKEP_TRY(accept_node_spec(draft, node, std::move(spec)));
  // `node.role` is the role for the node's certificate. A promoted node gets it now, before it
  // joins the raft group. A demoted manager keeps its role until it has left the group.
  if (wanted == NodeRole::manager || !node.manager) node.role = wanted;
  SKEP_TRY(fits_an_entry(store::upsert(node), "a node"));
  draft.put(node);
  return {};
}

Status demote_node(store::Draft& draft, model::NodeId id) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  SKEP_TRY(may_be_worker(draft, node));
  node.spec.role = NodeRole::worker;
  if (!node.manager) node.role = NodeRole::worker;
  draft.put(std::move(node));
  return {};
}

Status remove_node(store::Draft& draft, model::NodeId id, bool force, model::WallTime now) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  if (node.role == NodeRole::manager || node.manager) {
    return fail(ErrorKind::invalid,
                "node " + id.str() +
                    " is a cluster manager and is a member of the raft cluster. "
                    "It must be demoted to worker before removal");
  }
  if (node.is_ready() && !force) {
    return fail(ErrorKind::invalid, "node " + id.str() +
                                        " is not down and can't be removed; run `skep swarm leave` "
                                        "on it and wait until it is down, or use --force");
  }
  block_certificate(draft, node, now);
  draft.erase(id);
  pass_on_hostname(draft, node);
  return {};
}

Status update_cluster(store::Draft& draft, uint64_t version, model::ClusterSpec spec,
                      const TrustChange& change) {
  const store::Row<model::Cluster> cluster = draft.cluster();
  if (!cluster) return fail(ErrorKind::not_found, "there is no cluster");
  if (!cluster->meta.has_spec_of(version)) return out_of_sequence();
  SKEP_TRY(model::validate_cluster_spec(spec));
  SKEP_TRY(settle_encryption(draft, spec));
  if (!spec.metrics_port) spec.metrics_port = cluster->spec.metrics_port;
  if (spec.metrics_port != cluster->spec.metrics_port)
    SKEP_TRY(check_metrics_port(draft, spec.metrics_port.value_or(0)));
  if (!spec.hold_feature_level) spec.hold_feature_level = cluster->spec.hold_feature_level;
  if (!spec.checks_images) spec.checks_images = cluster->spec.checks_images;
  if (spec.checks_images != cluster->spec.checks_images)
    SKEP_TRY(needs_level(draft, model::FeatureLevel::releases, "the check for newer images"));
  model::Cluster updated = *cluster;
  updated.spec = std::move(spec);
  if (change.worker_token) updated.worker_token = *change.worker_token;
  if (change.manager_token) updated.manager_token = *change.manager_token;
  if (!updated.spec.auto_lock_managers) {
    updated.unlock_key.clear();
  } else if (change.unlock_key) {
    updated.unlock_key = *change.unlock_key;
  }
  if (updated.spec.auto_lock_managers && updated.unlock_key.empty()) {
    return fail(ErrorKind::invalid, "managers can't be locked without an unlock key");
  }
  if (change.rotation) {
    SKEP_TRY(identity::begin_rotation(updated, *change.rotation, change.cross_signed_by));
  }
  SKEP_TRY(fits_an_entry(store::upsert(updated), "the cluster's settings"));
  draft.put(updated);
  return {};
}

void admit_node(store::Draft& draft, model::NodeId id, NodeRole role,
                model::NodeAvailability availability, model::WallTime certificate_expires_at,
                model::Issuer issuer, std::string key_digest) {
  model::Node node;
  node.id = id;
  node.role = role;
  node.spec.role = role;
  node.spec.availability = availability;
  node.certificate_expires_at = certificate_expires_at;
  node.trust.issuer = std::move(issuer);
  node.trust.key_digest = std::move(key_digest);
  draft.put(node);
}

Status node_ready(store::Draft& draft, model::NodeId id, const model::NodeDescription& description,
                  std::string address, const model::NodeTrust& trust) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  SKEP_TRY(check_reported_trust(trust));
  node.status = {NodeState::ready, "", std::move(address), {}};
  if (const auto former = replaced_by_restore(draft, node, description.hostname)) {
    node.spec = former->spec;
    node.spec.role = NodeRole::manager;
    node.description.hostname = former->description.hostname;
    block_certificate(draft, *former, node.meta.created_at);
    draft.erase(former->id);
  }
  accept_description(draft, node, description);
  if (!trust.roots_pem.empty()) take_trust(node, trust);
  SKEP_TRY(fits_an_entry(store::upsert(node), "a node's description"));
  draft.put(node);
  return {};
}

Status node_describes(store::Draft& draft, model::NodeId id,
                      const model::NodeDescription& description) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  accept_description(draft, node, description);
  SKEP_TRY(fits_an_entry(store::upsert(node), "a node's description"));
  draft.put(node);
  return {};
}

Status node_trusts(store::Draft& draft, model::NodeId id, const model::NodeTrust& trust) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  SKEP_TRY(check_reported_trust(trust));
  take_trust(node, trust);
  draft.put(node);
  return {};
}

Status node_renewed(store::Draft& draft, model::NodeId id, model::WallTime certificate_expires_at,
                    std::string key_digest) {
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  node.issued_key_digest = std::move(key_digest);
  // Keep the latest expiry of any of the node's certificates. The old certificate may outlast the
  // renewed one if the configured lifetime was shortened.
  node.certificate_expires_at = std::max(node.certificate_expires_at, certificate_expires_at);
  draft.put(node);
  return {};
}

void node_away(store::Draft& draft, model::NodeId id, model::WallTime until) {
  const store::Row<model::Node> node = draft.node(id);
  if (!node) return;
  model::Node updated = *node;
  updated.status.away_until = until;
  draft.put(updated);
}

Status node_locked(store::Draft& draft, model::NodeId id, const std::set<model::TaskId>& running,
                   model::WallTime now) {
  constexpr std::chrono::minutes kLockedMax{10};
  SKEP_TRY_ASSIGN(model::Node node, copy_of_node(draft, id));
  bool may_wait = node.is_ready() && !node.is_shutting_down() &&
                  (!node.status.locked || now < node.status.away_until);
  draft.each_task_of_node(id, [&](const store::Row<model::Task>& task) {
    if (task->ended() || task->status.state < TaskState::assigned ||
        task->desired == TaskState::remove)
      return;
    may_wait &=
        task->wanted() && task->status.state == TaskState::running && running.contains(task->id);
  });
  if (!may_wait)
    return fail(ErrorKind::precondition, "the leader no longer waits for this locked manager");
  if (node.status.locked) return {};
  node.status.locked = true;
  node.status.away_until = now + kLockedMax;
  node.description.takes_no_tasks = true;
  node.status.message = node.description.error =
      "it is locked: run `skep swarm unlock` on it, or its tasks move within 10 minutes";
  draft.put(node);
  return {};
}

void node_silent(store::Draft& draft, model::NodeId id, model::WallTime now,
                 model::WallTime away_until) {
  const store::Row<model::Node> node = draft.node(id);
  if (!node || node->is_down()) return;
  model::Node updated = *node;
  const char* why = node->is_shutting_down() ? "it has shut down" : "heartbeat failure";
  updated.status = {NodeState::down, why, node->status.address, away_until, now};
  updated.overlay_endpoints.clear();
  draft.put(updated);
}

void node_silent_since_shutdown(store::Draft& draft, model::NodeId id, model::WallTime now,
                                model::WallTime away_until) {
  const store::Row<model::Node> before = draft.node(id);
  node_silent(draft, id, now, away_until);
  if (!before || before->is_down() || before->is_shutting_down()) return;
  model::Node updated = *draft.node(id);
  updated.status.may_be_rebooting = true;
  updated.status.message = "it has been silent since the managers shut down";
  draft.put(updated);
}

void node_left(store::Draft& draft, model::NodeId id) {
  const store::Row<model::Node> node = draft.node(id);
  if (!node) return;
  model::Node updated = *node;
  updated.status = {NodeState::down, "node left the cluster", node->status.address, {}, {}};
  updated.overlay_endpoints.clear();
  draft.put(updated);
}

void report_status(store::Draft& draft, model::NodeId node,
                   const std::vector<StatusReport>& reports, model::WallTime now) {
  constexpr size_t kContainerIdBytesMax = 128;
  constexpr size_t kClosedPortsMax = 512;
  ReportAllowance allowance(draft, node);
  store::StackPasswords passwords(draft);
  for (const StatusReport& report : reports) {
    const store::Row<model::Task> task = draft.task(report.task);
    if (!task || task->node != node) continue;
    if (report.status.state < TaskState::assigned || report.status.state > TaskState::rejected) {
      continue;
    }
    model::TaskStatus status = report.status;
    if (status.state < task->status.state) {
      // A task's state never goes backwards, so a report of an earlier state is normally ignored.
      // But after the managers have set a task to `rejected`, its node may report another final
      // state that comes earlier in TaskState. If such a report says that the node has released the
      // task's addresses, record the release and nothing else.
      if (status.state <= TaskState::running || status.reserves_addresses) continue;
      status = task->status;
      status.reserves_addresses = false;
    }
    status.interrupted |= task->status.interrupted;  // the leader may have set it
    status.interrupted |= has_lost_its_start(draft, *task, status);
    status.message = cut(std::move(status.message));
    status.conditions = accepted_conditions(status.conditions, task->status.conditions,
                                            kReportTextMax, kClosedPortsMax);
    passwords.apply(*task, status.conditions);
    if (status.container)
      status.container->container_id =
          cut(std::move(status.container->container_id), kContainerIdBytesMax);
    status.host_ports.resize(std::min(status.host_ports.size(), model::kHostPortsMax));
    for (model::PortConfig& port : status.host_ports) port.name.clear();
    status.listening_ports.resize(
        std::min(status.listening_ports.size(), model::kListeningPortsMax));
    std::vector<std::string>& volumes = status.nonlocal_volumes;
    volumes.resize(std::min(volumes.size(), draft.spec_of(*task)->task.container.mounts.size()));
    for (std::string& name : volumes)
      name.resize(std::min(name.size(), model::kVolumeNameLengthMax));
    vet_volumes(*task, *draft.spec_of(*task), status);
    allowance.fit(status, task->status);
    status.applied_at = task->status.applied_at;
    if (status == task->status) continue;
    // applied_at is when the task entered this state, so other changes don't reset it.
    if (status.state != task->status.state) status.applied_at = now;
    model::Task updated = *task;
    updated.status = std::move(status);
    const bool keeps_addresses = updated.ended() && updated.status.reserves_addresses;
    draft.put(std::move(updated));
    if (keeps_addresses) limit_reserved_addresses(draft, *draft.task(report.task));
  }
}

}  // namespace skep::requests
