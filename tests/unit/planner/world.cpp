// The planner tests' manager, which commits instantly.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/planner/world.hpp"

#include <algorithm>

namespace skep::test {

using model::TaskState;

World::World(size_t nodes, std::optional<size_t> batch_reads, uint64_t number)
    : ids_(number),
      planner_(ids_, batch_reads.value_or(planner::kBatchReads)),
      stepwise_(batch_reads) {
  planner_.reset(store_);
  ask([&](store::Draft& draft) {
    model::Cluster cluster;
    cluster.id = model::ClusterId{ids_.next()};
    model::Node manager;
    manager.id = model::NodeId{ids_.next()};
    manager.role = manager.spec.role = model::NodeRole::manager;
    nodes_.push_back(manager.id);
    requests::bootstrap_cluster(draft, cluster, manager, model::NetworkId{ids_.next()});
  });
  for (size_t i = 1; i < nodes; ++i) admit();
  for (size_t i = 0; i < nodes; ++i) regain(i);
}

void World::admit() {
  nodes_.push_back(model::NodeId{ids_.next()});
  ask([&](store::Draft& draft) {
    requests::admit_node(draft, nodes_.back(), model::NodeRole::worker,
                         model::NodeAvailability::active, now_ + std::chrono::hours(24));
  });
}

void World::join() {
  admit();
  regain(nodes_.size() - 1);
}

void World::finish() {
  while (unfinished()) {
    store::Draft draft(store_);
    commit(draft);
  }
}

void World::commit(store::Draft& draft) {
  const Status planned = planner_.run(draft, now_);
  SKEP_ASSERT(planned.has_value(), "the modules come to rest");
  if (draft.empty()) return;
  const store::Applied applied = store_.apply(++index_, draft.transaction(now_));
  if (on_applied) on_applied(applied);
}

void World::conclude(store::Draft& draft) {
  commit(draft);
  if (!stepwise_) finish();
}

size_t World::index_of(model::NodeId id) const {
  return static_cast<size_t>(std::ranges::find(nodes_, id) - nodes_.begin());
}

void World::pass(model::Nanoseconds by) {
  now_ = now_ + by;
  ask([](store::Draft&) {});
}

model::ServiceSpec World::spec(const std::string& name, uint64_t replicas) {
  model::ServiceSpec spec;
  spec.name = name;
  spec.task.container.image = "httpd:2.4.34";
  spec.mode = model::Replicated{replicas};
  return spec;
}

model::ServiceId World::create(const std::string& name, uint64_t replicas) {
  return create(spec(name, replicas));
}

model::ServiceId World::start(const model::ServiceSpec& wanted) {
  const model::ServiceId id = create(wanted);
  agents_obey();
  return id;
}

Status World::scale(model::ServiceId service, uint64_t replicas) {
  model::ServiceSpec wanted = *store_.spec_of(*store_.service(service));
  wanted.mode = model::Replicated{replicas};
  return update(service, wanted);
}

Status World::set_availability(size_t index, model::NodeAvailability availability) {
  model::Node row = *store_.node(node(index));
  row.spec.availability = availability;
  return ask(requests::update_node, row.id, row.meta.version, row.spec);
}

Status World::set_labels(size_t index, const model::Labels& labels) {
  model::Node row = *store_.node(node(index));
  row.spec.labels = labels;
  return ask(requests::update_node, row.id, row.meta.version, row.spec);
}

void World::lose(size_t index) {
  ask([&](store::Draft& draft) { requests::node_silent(draft, node(index), now_); });
}

void World::regain(size_t index) {
  const Status ready = ask([&](store::Draft& draft) {
    model::NodeDescription description;
    description.hostname = "node" + std::to_string(index + 1);
    description.platform = {"x86_64", "linux"};
    description.resources = {4'000'000'000, int64_t{8} << 30, 0};
    description.feature_level = model::kNewestFeatureLevel;
    description.plugins = {{"Balancer", "ebpf"}, {"Network", "overlay"}};
    description.cluster_drivers = draft.node(node(index))->description.cluster_drivers;
    for (const model::ClusterDriver& driver : description.cluster_drivers)
      description.plugins.push_back({"Volume", driver.name});
    return requests::node_ready(draft, node(index), description, "10.77.0.1");
  });
  SKEP_ASSERT(ready.has_value(), "a node of the world is known");
}

void World::report(const model::Task& task, TaskState state) {
  report_status(task, {.state = state, .timestamp = now_});
}

void World::report_status(const model::Task& task, const model::TaskStatus& status) {
  const std::vector<requests::StatusReport> reports = {{task.id, status}};
  ask(requests::report_status, task.node, reports, now_);
}

void World::agents_obey() {
  std::vector<store::Row<model::Task>> all;
  store_.each_task([&](const auto& task) { all.push_back(task); });
  for (const auto& task : all) {
    const auto where = store_.node(task->node);
    if (!where || where->status.state == model::NodeState::down || task->ended()) continue;
    // Nodes report only changes.
    const TaskState next = std::min(task->desired, TaskState::shutdown);
    if (task->status.state < next) report(*task, next);
  }
}

std::vector<store::Row<model::Task>> World::tasks(model::ServiceId service) const {
  std::vector<store::Row<model::Task>> out;
  store_.each_task_of_service(service, [&](const auto& task) { out.push_back(task); });
  return out;
}

std::map<size_t, size_t> World::spread(model::ServiceId service) const {
  std::map<size_t, size_t> counts;
  for (const auto& task : tasks(service)) {
    if (task->wanted() && !task->ended() && task->node) ++counts[index_of(task->node)];
  }
  return counts;
}

size_t World::running(model::ServiceId service) const {
  size_t count = 0;
  for (const auto& task : tasks(service)) {
    const auto where = store_.node(task->node);
    const bool alive = where && where->status.state == model::NodeState::ready;
    count +=
        alive && task->desired == TaskState::running && task->status.state == TaskState::running;
  }
  return count;
}

void World::plan_without_commit() {
  store::Draft draft(store_);
  const Status planned = planner_.run(draft, now_ + std::chrono::seconds(30));
  SKEP_ASSERT(planned.has_value(), "the modules come to rest");
  planner_.reset(store_);
}

void World::forget_and_replan() {
  planner_.reset(store_);
  ask([](store::Draft&) {});
}

}  // namespace skep::test
