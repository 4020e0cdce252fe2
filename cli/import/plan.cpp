// Until the last machine has moved, a started service is confined to those that have. Lifting that
// constraint replaces no task.
// SPDX-License-Identifier: Apache-2.0
#include "cli/import/plan.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/model/local_volumes.hpp"
#include "core/model/time_text.hpp"

namespace skep::cli {
namespace {

constexpr const char* kMountsPath = "/TaskTemplate/ContainerSpec/Mounts";

bool is_global_spec(const Json& spec) {
  return value_at(spec, "/Mode/Global").is_object();
}

Data data_in(const Json& mount) {
  const std::string source = text_at(mount, "/Source"),
                    driver = text_at(mount, "/VolumeOptions/DriverConfig/Name");
  if (source.empty()) return Data::none;
  if (text_at(mount, "/Type") == "volume" && (driver.empty() || driver == "local") &&
      value_at(mount, "/VolumeOptions/DriverConfig/Options/device").is_null())
    return Data::local;
  const bool of_system =
      source.ends_with(".sock") || model::is_among(source, "/etc/localtime /etc/timezone");
  return flag_at(mount, "/ReadOnly") || of_system ? Data::none : Data::shared;
}

// Sets the constraint that the nodes' label has this value; none if it is empty.
void confine(Json& spec, const std::string& value) {
  const std::string prefix = std::string("node.labels.") + kTakenOverLabel + "==";
  Words constraints = array_at(spec, "/TaskTemplate/Placement/Constraints");
  std::erase_if(constraints, [&](const std::string& one) { return one.starts_with(prefix); });
  if (!value.empty()) constraints.push_back(prefix + value);
  spec["TaskTemplate"]["Placement"]["Constraints"] = constraints;
}

// For each slot, the node of the newest task that got as far as a container.
std::map<std::pair<int64_t, std::string>, const Json*> last_tasks(const Json& service,
                                                                  const Json& tasks) {
  const auto rank = [](const Json& task) {
    return std::pair(text_at(task, "/DesiredState") == "running",
                     model::time_or_unset(text_at(task, "/CreatedAt")));
  };
  std::map<std::pair<int64_t, std::string>, const Json*> slots;
  for (const Json& task : tasks) {
    if (text_at(task, "/ServiceID") != text_at(service, "/ID") ||
        text_at(task, "/DesiredState") == "remove" ||
        text_at(task, "/Status/ContainerStatus/ContainerID").empty())
      continue;
    const Json*& known =
        slots[{integer_at(task, "/Slot"), task.contains("Slot") ? "" : text_at(task, "/NodeID")}];
    if (!known || rank(*known) < rank(task)) known = &task;
  }
  return slots;
}

// Nodes get new ids.
Words constraints_by_hostname(const Json& spec,
                              const std::map<std::string, std::string>& hostnames) {
  Words constraints = array_at(spec, "/TaskTemplate/Placement/Constraints");
  for (std::string& one : constraints) {
    const auto host = hostnames.find(one.substr(one.find_last_of("= ") + 1));
    if (one.starts_with("node.id") && host != hostnames.end())
      one = (one.find("!=") == one.npos ? "node.hostname==" : "node.hostname!=") + host->second;
  }
  return constraints;
}

}  // namespace

Result<Json> stopped_copy(const Json& service, const Json& tasks,
                          const std::map<std::string, std::string>& hostnames, Words& notes) {
  const auto cannot = [](const std::string& why) { return fail(ErrorKind::unimplemented, why); };
  Json spec = value_at(service, "/Spec");
  Json& constraints = spec["TaskTemplate"]["Placement"]["Constraints"] =
      constraints_by_hostname(spec, hostnames);
  if (text_at(spec, "/TaskTemplate/ContainerSpec/Image").find('@') == std::string::npos)
    notes.push_back("its image has no digest; if no registry has it, run `skep image push`");
  if (service.contains("JobStatus")) return spec;
  Data data = Data::none;
  bool has_bind = false, has_template = false;
  for (const Json& mount : array_at(spec, kMountsPath)) {
    const std::string type = text_at(mount, "/Type"), source = text_at(mount, "/Source");
    if (type == "cluster") return cannot("it has a CSI volume, and skep has other drivers");
    if (source.find(".ID") != source.npos)
      return cannot("the name " + source + " depends on an id, which would change");
    if (type == "volume" && source.empty())
      notes.push_back("its anonymous volume at " + text_at(mount, "/Target") + " starts empty");
    data = std::max(data, data_in(mount));
    has_bind |= type == "bind" && data_in(mount) == Data::shared;
    has_template |= source.find("{{") != source.npos;
  }
  Words machines;
  const bool has_slot_data =
      (has_bind || !volumes_of_slot(spec, 1).empty()) && !is_global_spec(spec);
  for (const auto& [slot, task] : last_tasks(service, tasks)) {
    if (const auto host = hostnames.find(text_at(*task, "/NodeID")); host != hostnames.end())
      machines.push_back(host->second);
    if (has_template && has_slot_data && slot.first != std::ssize(machines))
      return cannot("its slots have gaps, so its replicas would get other volumes");
  }
  if (has_slot_data) {
    if (std::ssize(machines) != integer_at(spec, "/Mode/Replicated/Replicas") || machines.empty())
      return cannot("the swarm doesn't show where its data is; run all its replicas there first");
    if (model::join(volumes_of_slot(spec, 1), "").find("{{") != std::string::npos)
      return cannot(
          "a volume's name has a template other than {{.Task.Slot}} and {{.Service.Name}}");
    if (has_bind && std::ranges::count(machines, machines[0]) == std::ssize(machines)) {
      constraints += "node.hostname==" + machines[0];
      notes.push_back("it gets a constraint to " + machines[0] + ", where its bind is");
    } else if (has_bind) {
      notes.push_back("its replicas may start on other machines, where its bind has other files");
    }
    spec["Labels"][std::string(model::kVolumesLabel)] = "pin";
  }
  Json state;
  state["Data"] = data;
  state["Machines"] = machines;
  state["Mode"] = spec["Mode"];
  state["Ports"] = array_at(service, "/Endpoint/Ports");  // with the numbers that the swarm chose
  spec["Labels"][kImportName] = compact(state);
  spec["EndpointSpec"]["Ports"] = Json::array();
  if (!is_global_spec(spec)) spec["Mode"]["Replicated"]["Replicas"] = 0;
  confine(spec, "not-yet");
  return spec;
}

Json import_state(const Json& spec) {
  const Json state =
      Json::parse(text_at(spec, std::string("/Labels/") + kImportName), nullptr, false);
  return state.is_object() ? state : Json();
}

Json advanced(Json spec, const std::set<std::string>& taken, size_t remaining, Swarm swarm) {
  Json state = import_state(spec);
  if (state.is_null()) return spec;
  if (!flag_at(state, "/Started")) {
    const Json& machines = array_at(state, "/Machines");
    const auto moved = std::ranges::count_if(taken, [&](const auto& name) {
      return std::count(machines.begin(), machines.end(), name) > 0;
    });
    const auto data = static_cast<Data>(integer_at(state, "/Data"));
    const bool needs_all = data != Data::none && !is_global_spec(spec);
    if (needs_all && moved < std::ssize(std::set<Json>(machines.begin(), machines.end())))
      return spec;
    if (remaining > 0 && swarm != Swarm::stopped && (moved == 0 || data == Data::shared))
      return spec;
    spec["Mode"] = state["Mode"];
    spec["EndpointSpec"]["Ports"] = state["Ports"];
    state["Started"] = true;
    spec["Labels"][kImportName] = compact(state);
  }
  confine(spec, remaining > 0 ? "true" : "");
  if (remaining == 0) spec["Labels"].erase(kImportName);
  return spec;
}

Words volumes_of_slot(const Json& spec, size_t slot) {
  Words names;
  for (const Json& mount : array_at(spec, kMountsPath)) {
    if (data_in(mount) != Data::local) continue;
    std::string name = model::replace_all(text_at(mount, "/Source"), " ", "");
    name = model::replace_all(name, "{{.Task.Slot}}", std::to_string(slot));
    names.push_back(model::replace_all(name, "{{.Service.Name}}", text_at(spec, "/Name")));
  }
  return names;
}

}  // namespace skep::cli
