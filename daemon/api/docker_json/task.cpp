// Task, as read by the clients' ps and progress displays. Spec.ContainerSpec is always present,
// since the CLI's templates fail without it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

template <>
struct Codec<model::TaskState> {
  static Status parse(const Json& json, model::TaskState& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    // "" is what other servers print for a task that has no desired state yet.
    if (text.empty()) return {};
    const auto state = model::parse_task_state(text);
    if (!state) return wrong_value(path, "unknown state '" + text + "'");
    out = *state;
    return {};
  }
  static Json print(model::TaskState state) { return std::string(model::task_state_name(state)); }
};

namespace {

// Inside a task, a network has the shape of a cluster object and not that of /networks.
Json print_attached_network(const model::Network& network) {
  const NetworkView view = cluster_network_view(network);
  Json block = {{"Subnet", view.subnet}, {"Gateway", view.gateway}};
  if (!view.ip_range.empty()) block["Range"] = view.ip_range;
  const Json spec = {
      {"Name", view.name},
      {"Labels", view.labels},
      {"DriverConfiguration", {{"Name", view.driver}, {"Options", network.spec.options}}},
      {"Attachable", view.attachable},
      {"Scope", view.scope}};
  return {{"ID", view.id},
          {"Version", {{"Index", network.meta.version}}},
          {"CreatedAt", model::time_text(network.meta.created_at)},
          {"UpdatedAt", model::time_text(network.meta.updated_at)},
          {"Spec", spec},
          {"DriverState", {{"Name", view.driver}, {"Options", view.options}}},
          {"IPAMOptions", {{"Driver", {{"Name", "default"}}}, {"Configs", Json::array({block})}}}};
}

Json print_attachments(const TaskView& task) {
  Json list = Json::array();
  for (const TaskView::Attachment& attachment : task.attachments) {
    list.push_back(Json{{"Network", print_attached_network(attachment.network)},
                        {"Addresses", Json::array({attachment.address.str()})}});
  }
  return list;
}

std::span<const Field<TaskView>> port_status_rows() {
  using T = TaskView;
  static const Field<T> rows[] = {field<T, &T::ports>("Ports", Show::if_not_empty)};
  return rows;
}

std::span<const Field<TaskView>> task_status_rows() {
  using T = TaskView;
  // clang-format off
  static const Field<T> rows[] = {
      field<T, [](auto& t) -> auto& { return t.task.status.timestamp; }>("Timestamp"),
      field<T, [](auto& t) -> auto& { return t.task.status.state; }>("State"),
      field<T, [](auto& t) -> auto& { return t.task.status.message; }>("Message"),
      field<T, [](auto& t) -> auto& { return t.task.status.error; }>("Err", Show::if_not_empty),
      field<T, [](auto& t) -> auto& { return t.task.status.container; }>(
          "ContainerStatus", Show::if_not_null),
      group<T, &port_status_rows>("PortStatus"),
  };
  return rows;
}
// clang-format on

}  // namespace

std::span<const Field<model::ContainerStatus>> Table<model::ContainerStatus>::fields() {
  using T = model::ContainerStatus;
  static const Field<T> rows[] = {
      field<T, &T::container_id>("ContainerID"),
      field<T, &T::pid>("PID"),
      field<T, &T::exit_code>("ExitCode"),
  };
  return rows;
}

std::span<const Field<TaskView>> Table<TaskView>::fields() {
  using T = TaskView;
  constexpr auto kMeta = [](auto& t) -> auto& {
    return t.task.meta;
  };
  // clang-format off
  static const Field<T> rows[] = {
      field<T, [](auto& t) -> auto& { return t.task.id; }>("ID"),
      version_row<T, kMeta>(),
      created_row<T, kMeta>(),
      updated_row<T, kMeta>(),
      shown<T>("Labels", [](const T&) -> Json { return Json::object(); }),
      field<T, &T::spec>("Spec"),
      field<T, [](auto& t) -> auto& { return t.task.service; }>("ServiceID"),
      field<T, [](auto& t) -> auto& { return t.task.slot; }>("Slot", Show::if_not_empty),
      field<T, [](auto& t) -> auto& { return t.task.node; }>("NodeID", Show::if_not_empty),
      group<T, &task_status_rows>("Status"),
      field<T, [](auto& t) -> auto& { return t.task.desired; }>("DesiredState"),
      shown<T>("NetworksAttachments", &print_attachments, Show::if_not_empty),
  };
  return rows;
}
// clang-format on

std::string task_to_json(const TaskView& task) {
  return value_text(task);
}
std::string tasks_to_json(const std::vector<TaskView>& tasks) {
  return value_text(tasks);
}

}  // namespace skep::docker_json
