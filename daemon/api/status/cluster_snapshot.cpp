// Prints snapshots of the cluster, and their differences, as JSON for GET /skep/v1/watch. Rows are
// printed one at a time, to avoid building one huge JSON tree for a large cluster.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/status/cluster_snapshot.hpp"

#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/rules/modes.hpp"
#include "core/store/store.hpp"
#include "core/update/match.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/status/cures.hpp"

namespace skep::api {
namespace {

constexpr size_t kProblemsShownMax = 200;
constexpr size_t kTasksWatchedMax = 50'000;  // 10 MB for each page that connects

// The name of an enum's value. The names are in the order of the enumerators.
template <class Enum, class Words = std::initializer_list<std::string_view>>
std::string_view word_for(Enum value, const Words& words) {
  const auto index = static_cast<size_t>(value);
  return index < words.size() ? words.begin()[index] : "unknown";
}

nlohmann::json problem_json(const store::View& view, const status::Problem& problem) {
  nlohmann::json json = {{"Level", word_for(problem.level, status::kLevelNames)},
                         {"Check", status::check_name(problem.check)},
                         {"Kind", problem.subject.kind},
                         {"What", problem.what}};
  if (!problem.subject.id.empty())
    json.update({{"ID", problem.subject.id}, {"Name", problem.subject.name}});
  if (!problem.why.empty()) json["Why"] = problem.why;
  if (problem.task) json["Task"] = problem.task.str();
  if (!problem.topic.empty()) json["Topic"] = problem.topic;
  if (!problem.command.empty()) json["Command"] = problem.command;
  if (nlohmann::json cure = cure_of(view, problem); !cure.is_null()) json["Cure"] = std::move(cure);
  return json;
}

nlohmann::json status_json(const store::View& view, const status::Report& report) {
  const std::vector<status::Problem>& all = report.problems;
  const auto level_at = [&](auto worst) {
    return word_for(worst == all.end() ? status::Level::ok : worst->level, status::kLevelNames);
  };
  nlohmann::json json = {{"Level", level_at(all.begin())}, {"Problems", nlohmann::json::array()}};
  for (size_t at = 0; at < std::min(all.size(), kProblemsShownMax); ++at)
    json["Problems"].push_back(problem_json(view, all[at]));
  for (const auto& [check, summary] : report.summaries) {
    json["Checks"].push_back(
        {{"Name", status::check_name(check)},
         {"Level", level_at(std::ranges::find(all, check, &status::Problem::check))},
         {"Problems", std::ranges::count(all, check, &status::Problem::check)},
         {"Summary", summary}});
  }
  return json;
}

nlohmann::json short_row(const ClusterSnapshot&, const model::Node& node) {
  nlohmann::json json = {
      {"Name", node.description.hostname},
      {"Role", word_for(node.spec.role, {"worker", "manager"})},
      {"State", word_for(node.status.state, {"unknown", "down", "ready", "disconnected"})},
      {"Availability", word_for(node.spec.availability, {"active", "pause", "drain"})},
      {"Address", node.status.address},
      {"NanoCPUs", node.description.resources.nano_cpus},
      {"MemoryBytes", node.description.resources.memory_bytes},
      {"Version", node.meta.version}};
  if (node.manager)
    json["Reachability"] =
        word_for(node.manager->reachability, {"unknown", "unreachable", "reachable"});
  return json;
}

nlohmann::json short_row(const ClusterSnapshot& snapshot, const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = snapshot.view->spec_of(service);
  const status::TaskCounts& counts = snapshot.counts.at(service.id);
  nlohmann::json json = {{"Name", service.name},
                         {"Image", spec->task.container.image},
                         {"Mode", model::mode_name(spec->mode)},
                         {"Desired", counts.desired},
                         {"Running", counts.running},
                         {"SpecVersion", service.spec_version},
                         {"Version", service.meta.version}};
  const auto stack = spec->labels.find("com.docker.stack.namespace");
  if (stack != spec->labels.end()) json["Stack"] = stack->second;
  if (spec->settings.is_stopped) json["Stopped"] = true;
  if (service.job || counts.completed > 0) json["Completed"] = counts.completed;
  if (service.is_scheduled()) {
    const model::JobStatus& job = *service.job;
    nlohmann::json& schedule = json["Schedule"];
    schedule = {
        {"Text", spec->settings.schedule}, {"Idle", job.idle}, {"Failed", !job.failure.empty()}};
    if (job.last_execution) schedule["Last"] = model::time_text(job.last_execution);
    if (job.schedule->next) schedule["Next"] = model::time_text(job.schedule->next);
  }
  for (const auto* ports : {&service.ports, &spec->task.host_ports}) {
    for (const model::PortConfig& port : *ports) {
      json["Ports"].push_back((port.address ? port.address.str() + ":" : "") +
                              (port.published ? std::to_string(port.published) : "*") + ":" +
                              model::port_text({port.target, port.protocol}));
    }
  }
  if (const auto& update = service.rollout; update && !service.job)
    json["Update"] = {{"State", model::update_state_name(*update)},
                      {"Stage", model::rollout_stage(service)},
                      {"Message", model::rollout_message(service)}};
  return json;
}

nlohmann::json short_row(const ClusterSnapshot& snapshot, const model::Task& task) {
  const store::View& view = *snapshot.view;
  nlohmann::json json;
  json["Service"] = task.service.str();
  json["State"] = model::task_state_name(task.status.state);
  json["Desired"] = model::task_state_name(task.desired);
  json["Since"] = model::time_text(task.status.timestamp);
  if (!task.slot.node) json["Slot"] = task.slot.number;
  if (const model::NodeId node = task.slot.node ? task.slot.node : task.node)
    json["Node"] = node.str();
  if (task.status.conditions.worst()) json["Error"] = task.status.error();
  const store::Row<model::Service> service = view.service(task.service);
  if (service && service->spec_version != task.spec_version &&
      update::replaces_tasks(view.spec_of(task)->task, view.spec_of(*service)->task)) {
    json["Outdated"] = true;
    json["Image"] = view.spec_of(task)->task.container.image;
  }
  return json;
}

nlohmann::json short_row(const ClusterSnapshot&, const model::StackRevision& revision) {
  return {{"Stack", revision.stack},
          {"Revision", revision.number},
          {"RollbackTo", revision.rollback_to},
          {"Outcome", word_for(revision.deploy.outcome, model::kOutcomeNames)},
          {"Culprit", revision.deploy.culprit},
          {"Version", revision.meta.version}};
}

// Returns the ids of the objects of type T that were created, changed or removed between the
// snapshots `before` and `after`.
template <class T>
std::set<store::IdOf<T>> changed_rows(const ClusterSnapshot* before, const ClusterSnapshot& after) {
  std::vector<const T*> old;  // in the order of their ids
  if (before) before->view->each<T>([&](const store::Row<T>& row) { old.push_back(row.get()); });
  std::set<store::IdOf<T>> ids;
  auto next = old.begin();
  after.view->each<T>([&](const store::Row<T>& row) {
    while (next != old.end() && *next != row.get() && (*next)->id <= row->id)
      ids.insert((*next++)->id);
    if (next != old.end() && *next == row.get()) {
      ++next;
    } else {
      ids.insert(row->id);
    }
  });
  for (; next != old.end(); ++next) ids.insert((*next)->id);
  return ids;
}

// Prints the objects with these `ids` as the JSON field `,"NAME":{ID:OBJECT,...}`, with null for a
// removed object. Returns "" if `ids` is empty.
template <class Id>
std::string rows_field(const std::string& name, const ClusterSnapshot& snapshot,
                       const std::set<Id>& ids) {
  std::string text;
  for (const Id id : ids) {
    const auto row = snapshot.view->get(id);
    text += (text.empty() ? ",\"" + name + "\":{\"" : ",\"") + id.str() +
            "\":" + (row ? json_text(short_row(snapshot, *row)) : "null");
  }
  return text.empty() ? text : std::move(text) + "}";
}

std::string changed_lists_field(const ClusterSnapshot* before, const ClusterSnapshot& after) {
  nlohmann::json names;
  if (!changed_rows<model::Network>(before, after).empty()) names.push_back("networks");
  if (!changed_rows<model::Secret>(before, after).empty()) names.push_back("secrets");
  if (!changed_rows<model::Config>(before, after).empty()) names.push_back("configs");
  if (!changed_rows<model::ClusterVolume>(before, after).empty() ||
      !changed_rows<model::Data>(before, after).empty() ||
      !changed_rows<model::VolumeClaim>(before, after).empty()) {
    names.push_back("volumes");
  }
  return names.empty() ? "" : ",\"Changed\":" + json_text(names);
}

bool has_too_many_tasks(const store::View& view) {
  size_t count = 0;
  view.walk_tasks({}, [&](const store::Row<model::Task>&) { return ++count <= kTasksWatchedMax; });
  return count > kTasksWatchedMax;
}

// Returns a copy of the cluster state `view` that has no tasks, and shares all other objects with
// the original. The copy keeps no old tasks alive, so freeing it is cheap enough for the event
// loop.
std::shared_ptr<const store::View> without_tasks(const store::View& view) {
  store::State state;
  store::each_object_type([&]<class T>() {
    if constexpr (!std::is_same_v<T, model::Task>)
      view.each<T>([&](const store::Row<T>& row) { state.rows<T>().at(row->id) = row; });
  });
  view.each_service([&](const store::Row<model::Service>& service) {
    state.specs.at({service->id, service->spec_version}) = view.spec_of(*service);
  });
  const auto rest = std::make_shared<store::Store>();
  rest->load(0, std::move(state));
  return rest;
}

}  // namespace

ClusterSnapshot take_cluster_snapshot(std::shared_ptr<const store::View> view,
                                      const status::Facts& facts, model::NodeId self) {
  status::Report report = status::assess(*view, facts);
  nlohmann::json json = status_json(*view, report);
  json["Self"] = self.str();
  if (facts.leader) json["Leader"] = facts.leader.str();
  if (has_too_many_tasks(*view)) {
    json["TasksOver"] = kTasksWatchedMax;
    view = without_tasks(*view);
  }
  return {std::move(view), facts.now, std::move(report.counts), json_text(json)};
}

std::string difference_line(const ClusterSnapshot* before, const ClusterSnapshot& after) {
  std::set<model::ServiceId> services = changed_rows<model::Service>(before, after);
  std::set<model::TaskId> tasks = changed_rows<model::Task>(before, after);
  // Also resend a service whose task counts have changed, and tasks whose service has a new spec.
  for (const auto& [id, counts] : after.counts) {
    if (!before || !before->counts.contains(id)) continue;
    if (counts != before->counts.at(id)) services.insert(id);
    if (!services.contains(id) ||
        before->view->service(id)->spec_version == after.view->service(id)->spec_version)
      continue;
    after.view->each_task_of_service(id, [&](const auto& task) { tasks.insert(task->id); });
  }
  std::string fields = before ? changed_lists_field(before, after) : ",\"Reset\":true";
  if (!before || before->status != after.status) fields += ",\"Status\":" + after.status;
  fields += rows_field("Nodes", after, changed_rows<model::Node>(before, after));
  fields += rows_field("Services", after, services);
  fields += rows_field("Tasks", after, tasks);
  fields += rows_field("Revisions", after, changed_rows<model::StackRevision>(before, after));
  if (fields.empty()) return {};
  return "{\"Time\":\"" + model::time_text(after.time) + "\"" + fields + "}\n";
}

}  // namespace skep::api
