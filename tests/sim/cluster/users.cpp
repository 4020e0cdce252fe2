// The simulated users' requests. Delays and deadlines are seconds long, so that a run of 100 s sees
// them end.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/users.hpp"

#include "core/rules/validate.hpp"
#include "daemon/base/async/spawn.hpp"
#include "features/https/rules/routes.hpp"
#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kReplicasMax = 6;
constexpr uint64_t kSecretsMax = 2;

template <class T>
T one_of(Random& random, std::initializer_list<T> choices) {
  return choices.begin()[random.below(choices.size())];
}

void draw_grace(Random& random, model::ServiceSpec& spec) {
  spec.labels[std::string(model::kNodeLossGraceLabel)] = one_of(random, {"0s", "4s", "12s"});
}

bool has_room(const store::View& view, const model::ServiceSpec& spec) {
  if (model::is_global(spec.mode)) return true;
  uint64_t nodes = 0;
  view.each_node([&](const auto& node) { nodes += meets_constraints(spec, *node); });
  const uint64_t limit = limit_per_node(spec);
  return nodes * (limit == 0 ? kReplicasMax : limit) >= slots_wanted(view, spec);
}

// Whether a task waits for the local volume of a node that was removed, or that a constraint
// excludes. Or for shared volumes that are on two nodes.
bool has_lost_its_data(const store::View& view, const model::Service& service) {
  bool lost = false;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    const std::string error = task->status.error();
    for (const char* why :
         {"it has left the cluster", "constraints not satisfied", " is on ", "on both"})
      lost |= error.starts_with("waiting for") && error.find(why) != std::string::npos;
  });
  return lost;
}

// Whether the service waits for a service that is missing, has failed, has no node or never
// completes.
bool waits_in_vain(const store::View& view, const model::Service& service) {
  if (!service.wait) return false;
  if (service.wait->reason != model::DependencyWait::Reason::not_ready) return true;
  const auto other =
      view.service_by_name(view.spec_of(service)->settings.dependencies.at(0).service);
  const model::ServiceSpec& spec = *view.spec_of(*other);
  return (model::is_global(spec.mode) && slots_wanted(view, spec) == 0) ||
         (!other->job &&
          service.wait->dependency.condition == model::Dependency::Condition::completed);
}

// Whether all of the service's tasks can run on any one node.
bool fits_any_one_node(const model::ServiceSpec& spec) {
  return !spec.task.placement && !spec.endpoint && !model::is_global(spec.mode);
}

// Two volumes, so that a service with both can tie two others together.
void draw_shared_volumes(Random& random, model::ServiceSpec& spec) {
  spec.labels["skep.volumes"] = "share";
  std::vector<model::Mount>& mounts = spec.task.container.mounts;
  mounts = {{model::MountType::volume, "left", "/left"},
            {model::MountType::volume, "right", "/right"}};
  if (random.per_mille(600))
    mounts.erase(random.per_mille(500) ? mounts.begin() : mounts.begin() + 1);
}

// Does nothing in a global mode.
void set_replicas(model::ServiceSpec& spec, uint64_t replicas) {
  if (auto* mode = std::get_if<model::Replicated>(&spec.mode)) mode->replicas = replicas;
  if (auto* job = std::get_if<model::ReplicatedJob>(&spec.mode)) job->total_completions = replicas;
}

}  // namespace

Users::Users(Machines& machines, Nodes& nodes, Checks& checks, bool has_volumes)
    : machines_(machines),
      random_(machines.random()),
      nodes_(nodes),
      checks_(checks),
      pause_max_(one_of<Time>(random_, {4s, 10s, 25s})),
      services_max_(random_.between(1, 3)),
      bad_images_(one_of<uint64_t>(random_, {0, 150, 400})),
      node_changes_(one_of<uint64_t>(random_, {0, 100, 300})),
      has_volumes_(has_volumes),
      shares_volumes_(!has_volumes && random_.per_mille(300)),
      has_group_(!has_volumes && random_.per_mille(300)) {}

void Users::begin(Time end) {
  for (uint64_t i = 1; i <= services_max_; ++i) {
    const std::string name = "s" + std::to_string(i);
    submit(0, {"create " + name, manager::CreateService{draw_spec(name)}});
  }
  if (random_.per_mille(400)) {
    model::ServiceSpec spec{.name = "cron", .labels = {{"skep.schedule", "* * * * *"}}};
    spec.mode = model::ReplicatedJob{1, 2};
    if (random_.per_mille(400)) spec.mode = model::GlobalJob();
    spec.task.container.image = kGoodImage;
    spec.task.container.command = {"work"};
    if (random_.per_mille(500))
      spec.task.restart.emplace().condition = model::RestartCondition::none;
    submit(0, {"create cron", manager::CreateService{spec}});
  }
  submit(0, change_secret(checks_.rows()));
  act(end);
}

void Users::act(Time end) {
  const Time pause = machines_.draw(0s, random_.per_mille(150) ? 20ms : pause_max_);
  if (machines_.now() + pause >= end) return;
  machines_.after(pause, [this, end] {
    std::vector<size_t> hosts;
    for (size_t host = 0; host < nodes_.size(); ++host) {
      if (nodes_[host]->manager()) hosts.push_back(host);
    }
    if (!hosts.empty()) {
      const size_t host = hosts[random_.below(hosts.size())];
      const std::optional<Change> change = draw_change(nodes_[host]->manager()->queue().store());
      if (change) submit(host, *change);
    }
    act(end);
  });
}

std::optional<Users::Change> Users::draw_change(const store::View& view) {
  if (random_.per_mille(node_changes_)) {
    const store::Row<model::Node> node = view.node(node_id(random_.below(nodes_.size())));
    return node ? std::optional(change_node(*node)) : std::nullopt;
  }
  if (has_volumes_ && random_.per_mille(200)) return change_volume(view);
  if (random_.per_mille(150)) return change_secret(view);
  if (const auto cron = view.service_by_name("cron"); cron && random_.per_mille(150)) {
    model::ServiceSpec spec = *view.spec_of(*cron);
    ++spec.task.force_update;
    set_replicas(spec, random_.between(1, 3));
    return Change{"update cron", manager::UpdateService{cron->id, cron->meta.version, spec}};
  }
  const std::string name = "s" + std::to_string(random_.between(1, services_max_));
  if (const auto service = view.service_by_name(name)) return change_service(view, *service);
  return Change{"create " + name, manager::CreateService{draw_spec(name)}};
}

Users::Change Users::change_service(const store::View& view, const model::Service& service) {
  if (model::has_canary(service) && random_.per_mille(200))
    return {"promote " + service.name, manager::PromoteCanary{service.id}};
  if (std::holds_alternative<model::Replicated>(view.spec_of(service)->mode) &&
      random_.per_mille(is_uneven(view, service) ? 700 : 100))
    return {"rebalance " + service.name, manager::RebalanceService{service.id}};
  const uint64_t kind = random_.below(20);
  if (kind == 0) return {"remove " + service.name, manager::RemoveService{service.id}};
  if (kind <= 3 && !service.job) {
    return {"roll back " + service.name,
            manager::RollbackService{service.id, service.meta.version}};
  }
  model::ServiceSpec spec = *view.spec_of(service);
  if (kind <= 7) set_replicas(spec, random_.below(kReplicasMax + 1));
  if (kind >= 7 && kind <= 17) spec.task.container.image = draw_image();
  if (kind >= 8 && kind <= 12) draw_secrets(view, spec);
  if (kind >= 15 && kind <= 18 && !service.job) spec.update = draw_config();
  if (kind == 19) draw_grace(random_, spec);
  const bool joins_or_leaves = has_group_ && fits_any_one_node(spec) && random_.per_mille(300);
  if (joins_or_leaves && spec.labels.erase("skep.group") == 0) spec.labels["skep.group"] = "all";
  const uint64_t canary = !service.job && random_.per_mille(200) ? random_.between(1, 2) : 0;
  return {"update " + service.name,
          manager::UpdateService{service.id, service.meta.version, spec, canary}};
}

Users::Change Users::change_node(const model::Node& node) {
  using model::NodeAvailability;
  const std::string name = host_name(host_of(node.id));
  if (!node.manager && random_.per_mille(150)) {
    return {"remove " + name, manager::RemoveNode{node.id, /*force=*/true}};
  }
  model::NodeSpec spec = node.spec;
  const auto closed = random_.per_mille(750) ? NodeAvailability::drain : NodeAvailability::pause;
  spec.availability =
      spec.availability == NodeAvailability::active ? closed : NodeAvailability::active;
  return {"update " + name, manager::UpdateNode{node.id, node.meta.version, spec}};
}

Users::Change Users::change_secret(const store::View& view) {
  const std::string name = "k" + std::to_string(random_.between(1, kSecretsMax));
  if (const auto secret = view.by_name<model::Secret>(name)) {
    return {"remove " + name, manager::RemoveFile<model::Secret>{secret->id}};
  }
  return {"create " + name, manager::CreateFile<model::Secret>{{name, {}, kSecretMark + name}}};
}

void Users::draw_secrets(const store::View& view, model::ServiceSpec& spec) {
  spec.task.container.secrets.clear();
  view.each<model::Secret>([&](const store::Row<model::Secret>& secret) {
    if (random_.per_mille(400)) return;
    spec.task.container.secrets.push_back({secret->id.str(), secret->spec.name, secret->spec.name});
  });
}

model::ServiceSpec Users::draw_spec(std::string name) {
  model::ServiceSpec spec;
  spec.name = std::move(name);
  const uint64_t replicas = random_.between(1, kReplicasMax);
  const model::Mode others[] = {model::Global{}, model::Global{}, model::GlobalJob{},
                                model::ReplicatedJob{random_.below(3)}, model::ReplicatedJob{2}};
  if (random_.per_mille(400)) spec.mode = others[random_.below(std::size(others))];
  set_replicas(spec, replicas);
  spec.task.container.image = kGoodImage;
  if (model::is_job(spec.mode)) {
    spec.task.container.command = {"work"};
  } else {
    spec.update = draw_config();
    spec.rollback = draw_config();
    spec.rollback->failure_action = static_cast<model::UpdateFailureAction>(random_.below(2));
  }
  spec.labels[std::string(model::kProgressDeadlineLabel)] = "20s";
  if (spec.name != "s1" && random_.per_mille(500)) {
    spec.labels[model::kDependsOnLabel] =
        "s" + std::to_string(spec.name.back() - '1') +
        one_of(random_, {":started", ":started", ":healthy", ":healthy", ":completed"});
  }
  if (random_.per_mille(500)) spec.task.restart.emplace().delay = one_of<Time>(random_, {1s, 2s});
  if (random_.per_mille(400)) {
    spec.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
  }
  if (random_.per_mille(150)) draw_grace(random_, spec);
  if (random_.per_mille(400)) spec.task.networks = {{kNetworkName}};
  if (!spec.task.networks.empty() && !model::is_job(spec.mode) && replicas % 2 == 0)
    spec.labels["skep.https"] = spec.name + ".example.com:80";
  if (random_.per_mille(200)) spec.endpoint.emplace().ports = {{.target = 80}};
  if (random_.per_mille(150)) {
    const auto own = static_cast<uint16_t>(8000 + spec.name.back());
    spec.endpoint.emplace().ports = {
        {.target = 80, .published = own, .mode = model::PublishMode::host}};
  }
  if (random_.per_mille(300) && !model::is_global(spec.mode)) {
    // Enough room for all replicas, often with none to spare.
    const uint64_t full = (replicas + nodes_.size() - 1) / nodes_.size();
    spec.task.placement.emplace().max_replicas_per_node = full + random_.below(2);
  } else if (random_.per_mille(150)) {
    const model::NodeId node = node_id(random_.below(nodes_.size()));
    spec.task.placement.emplace().constraints = {"node.id==" + node.str()};
  }
  if (has_volumes_) draw_volumes(spec);
  if (!fits_any_one_node(spec)) return spec;
  if (has_group_) spec.labels["skep.group"] = "all";
  if (shares_volumes_ && (!has_group_ || random_.per_mille(500)))
    draw_shared_volumes(random_, spec);
  return spec;
}

void Users::draw_volumes(model::ServiceSpec& spec) {
  const model::VolumeOptions disk{.driver = {{kDiskDriver}}};
  const model::Mount mounts[] = {
      {.source = spec.name + "-own-{{.Task.Slot}}", .target = "/own", .volume = disk},
      {model::MountType::cluster, "group:" + spec.name, "/any"},
      {model::MountType::cluster, spec.name + "-share-{{.Task.Slot}}", "/share"},
      {.source = spec.name + "-all", .target = "/all", .volume = disk},
  };
  const bool fits_one_node = !spec.task.placement && !spec.endpoint;
  const uint64_t kind = random_.below(model::is_global(spec.mode) ? 2 : fits_one_node ? 4 : 3);
  spec.task.container.mounts = {mounts[kind]};
  if (kind > 0 && random_.per_mille(300)) spec.task.container.mounts.push_back(mounts[0]);
  if (random_.per_mille(900)) draw_grace(random_, spec);
}

// Creates a cluster volume for each slot that the service may get.
void Users::create_volumes(size_t host, const model::ServiceSpec& service) {
  for (const model::Mount& mount : service.task.container.mounts) {
    for (uint64_t slot = 0; slot <= kReplicasMax && mount.type == model::MountType::cluster;
         ++slot) {
      const std::string name =
          service.name + "-" + mount.target.substr(1) + "-" + std::to_string(slot);
      model::ClusterVolumeSpec spec{.name = name, .driver = kDiskDriver, .group = service.name};
      if (mount.target == "/share")
        spec = {name,
                kShareDriver,
                {},
                {},
                "",
                model::VolumeScope::multi,
                model::VolumeSharing::onewriter};
      if (!checks_.rows().by_name<model::ClusterVolume>(name))
        submit(host, {"create " + name, model::VolumeChange{.spec = spec}});
    }
  }
}

std::optional<Users::Change> Users::change_volume(const store::View& view) {
  using Kind = model::VolumeChange::Kind;
  std::vector<store::Row<model::ClusterVolume>> used;
  view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    if (volume->epoch != 0) used.push_back(volume);
  });
  if (used.empty()) return std::nullopt;
  const model::ClusterVolume& volume = *used[random_.below(used.size())];
  const std::string& name = volume.spec.name;
  const uint64_t kind = random_.below(8);
  if (kind == 0) return Change{"remove " + name, model::VolumeChange{Kind::remove, volume.id}};
  if (kind == 1) {
    const model::Operation hold{.volumes = {name}, .stops_users = random_.per_mille(500)};
    return Change{"hold " + name, manager::LeaseVolumes{hold}};
  }
  if (kind <= 4 && checks_.storage().always_fences())
    return Change{"release " + name, model::VolumeChange{Kind::release, volume.id}};
  model::ClusterVolumeSpec spec = volume.spec;
  spec.availability = static_cast<model::NodeAvailability>(kind < 6 ? 0 : kind - 5);
  ++spec.required_bytes;
  return Change{"update " + name,
                model::VolumeChange{Kind::update, volume.id, volume.meta.version, spec}};
}

void Users::repair_volume(size_t host, const model::ClusterVolume& volume) {
  using Kind = model::VolumeChange::Kind;
  model::ClusterVolumeSpec spec = volume.spec;
  spec.availability = model::NodeAvailability::active;
  if (spec != volume.spec) {
    submit(host, {"activate " + spec.name,
                  model::VolumeChange{Kind::update, volume.id, volume.meta.version, spec}});
  }
  if (checks_.storage().can_fence()) return;
  bool is_stranded = false;
  for (const model::VolumeAttachment& one : volume.attachments) {
    const store::Row<model::Node> node = checks_.rows().node(one.node);
    if (node && (checks_.excused(host_of(one.node)) || one.failure.failures > 0)) return;
    if (!node) checks_.storage().unplug(host_of(one.node));
    is_stranded |= !node;
  }
  if (is_stranded)
    submit(host, {"release " + spec.name, model::VolumeChange{Kind::release, volume.id}});
}

model::UpdateConfig Users::draw_config() {
  model::UpdateConfig config;
  config.parallelism = one_of<uint64_t>(random_, {0, 1, 1, 2, 3});
  config.delay = one_of<Time>(random_, {0s, 0s, 1s, 6s});
  config.monitor = one_of<Time>(random_, {1s, 5s});
  config.order = static_cast<model::UpdateOrder>(random_.below(2));
  config.failure_action = static_cast<model::UpdateFailureAction>(random_.below(3));
  config.max_failure_ratio = random_.per_mille(700) ? 0 : 0.5;
  return config;
}

std::string Users::draw_image() {
  const std::string_view bad = one_of(
      random_, {kMissingImage, kMissingImage, kCrashingImage, kCrashingImage, kHangingImage});
  return std::string(random_.per_mille(bad_images_) ? bad : kGoodImage) + std::to_string(++images_);
}

void Users::repair() {
  const std::optional<size_t> leader = leader_of(nodes_);
  if (!leader) return;
  const store::View& view = checks_.rows();
  if (checks_.is_dated_ahead()) submit(*leader, change_secret(view));  // any write will do
  view.each_node([&](const store::Row<model::Node>& node) {
    model::NodeSpec spec = node->spec;
    spec.availability = model::NodeAvailability::active;
    if (spec == node->spec) return;
    submit(*leader, {"activate " + node->description.hostname,
                     manager::UpdateNode{node->id, node->meta.version, spec}});
  });
  view.each<model::ClusterVolume>([&](const auto& volume) { repair_volume(*leader, *volume); });
  view.each_service([&](const store::Row<model::Service>& service) {
    if (service->name == https::kProxyService) return;
    model::ServiceSpec spec = *view.spec_of(*service);
    create_volumes(*leader, spec);
    const bool bad = !spec.task.container.image.starts_with(kGoodImage) || !has_room(view, spec);
    const bool paused = model::is_paused(*service);
    const bool stranded = has_lost_its_data(view, *service) &&
                          (std::exchange(spec.labels["skep.volumes"], "move") != "move" ||
                           spec.labels.erase("skep.group") > 0);
    if (model::has_canary(*service) && !paused)
      return submit(*leader, {"promote " + service->name, manager::PromoteCanary{service->id}});
    if (model::has_canary(*service)) {
      return submit(*leader, {"abort " + service->name,
                              manager::RollbackService{service->id, service->meta.version}});
    }
    if (is_uneven(view, *service))
      submit(*leader, {"rebalance " + service->name, manager::RebalanceService{service->id}});
    const bool freed = waits_in_vain(view, *service) && spec.labels.erase(model::kDependsOnLabel);
    if (!bad && !paused && !stranded && !freed) return;
    if (bad) spec.task.container.image = std::string(kGoodImage) + std::to_string(++images_);
    if (!has_room(view, spec)) {
      spec.task.placement.reset();
      spec.endpoint.reset();
    }
    submit(*leader, {"repair " + service->name,
                     manager::UpdateService{service->id, service->meta.version, spec}});
  });
}

void Users::submit(size_t host, Change change) {
  if (const auto* create = std::get_if<manager::CreateService>(&change.write))
    create_volumes(host, create->spec);
  ++writes_;
  machines_.deliver(machines_.host(host).process, machines_.now(), [this, host, change] {
    async::spawn(machines_.running()->loop.get_executor(), write(host, change));
  });
}

asio::awaitable<void> Users::write(size_t host, Change change) {
  const Result<std::string> done = co_await nodes_[host]->manager()->write(change.write);
  machines_.note(What::user, host, change.what + ": " + (done ? "done" : done.error().message));
  if (done) co_return;
  const ErrorKind kind = done.error().kind;
  if (kind == ErrorKind::exhausted && std::holds_alternative<manager::RemoveService>(change.write))
    checks_.fail("a full disk forbids removing a service");
  // A secret may be in use, or gone.
  const bool about_a_secret = done.error().message.find("secret") != std::string::npos;
  if ((kind == ErrorKind::invalid && !about_a_secret) || kind == ErrorKind::internal) {
    checks_.fail("a valid write was refused: " + done.error().message);
  }
}

}  // namespace skep::sim::cluster
