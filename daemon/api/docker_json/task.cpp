// Prints a task in Docker's JSON, which clients read for `docker service ps` and progress bars.
// Spec.ContainerSpec is always printed, because the CLI's output templates fail without it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

template <>
struct Codec<model::TaskState> {
  static Status parse(const Json& json, model::TaskState& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    // Accept an empty state. Other implementations of Docker's API print it for a task that has no
    // desired state yet.
    if (text.empty()) return {};
    const auto state = model::parse_task_state(text);
    if (!state) return wrong_value(path, "unknown state '" + text + "'");
    out = *state;
    return {};
  }
  static void print(model::TaskState state, Writer& out) {
    out.string(model::task_state_name(state));
  }
};

namespace {

// Prints a network as Docker embeds it in a task (ID, Version, Spec...), unlike in GET /networks.
void print_network_fields(const model::Network& network, Writer& out) {
  const NetworkView view = cluster_network_view(network);
  const auto driver = [&](std::string_view key, const model::Labels& options) {
    out.object(key, [&] {
      out.field("Name", view.driver);
      out.field("Options", options);
    });
  };
  out.field("ID", view.id);
  out.object("Version", [&] { out.field("Index", network.meta.version); });
  out.field("CreatedAt", network.meta.created_at);
  out.field("UpdatedAt", network.meta.updated_at);
  out.object("Spec", [&] {
    out.field("Name", view.name);
    out.field("Labels", view.labels);
    driver("DriverConfiguration", network.spec.options);
    out.field("Internal", view.internal, Show::if_not_empty);
    out.field("Attachable", view.attachable);
    out.field("Scope", view.scope);
  });
  driver("DriverState", view.options);
  out.field("IPAMOptions", [&] {
    out.raw(R"({"Driver":{"Name":"default"},"Configs":)");
    out.list(view.subnets, [&](const model::Subnet& one) {
      out.object([&] {
        out.field("Subnet", one.subnet);
        out.field("Gateway", one.gateway);
        out.field("Range", one.ip_range, Show::if_not_empty);
      });
    });
    out.raw("}");
  });
}

void print_attachments(const TaskView& task, Writer& out) {
  out.list(task.attachments, [&](const TaskView::Attachment& attachment) {
    out.object([&] {
      out.object("Network", [&] { print_network_fields(attachment.network, out); });
      out.field("Addresses", std::vector(1, attachment.address));
    });
  });
}

Status parse_slot(const Json& json, TaskView& task, const Path& path) {
  return Codec<uint64_t>::parse(json, task.task.slot.number, path);
}

// Prints the task's replica number (its slot). Prints nothing if the replica is identified by its
// node instead of a number, as in a global service. Unlike Docker, also prints the number 0 for a
// job's task.
void print_slot(const TaskView& task, Writer& out) {
  if (!task.task.slot.node) out.print(task.task.slot.number);
}

void print_task_volumes(const TaskView& view, Writer& out) {
  out.list(view.task.volumes, [&](const model::TaskVolume& volume) {
    const model::Mount& mount = view.spec.container.mounts.at(volume.mount);
    out.print(
        model::Labels{{"ID", volume.id.str()}, {"Source", mount.source}, {"Target", mount.target}});
  });
}

void print_job_iteration(const TaskView& task, Writer& out) {
  if (task.job_iteration != 0) out.object([&] { out.field("Index", task.job_iteration); });
}

// Prints only the ports published in host mode. Clients assume that each port listed here leads to
// this very task, whereas an ingress port may lead to any task of the service.
void print_port_status(const TaskView& task, Writer& out) {
  out.object([&] { out.field("Ports", task.task.status.host_ports, Show::if_not_empty); });
}

const Rows<TaskView> kTaskStatusRows = {
    {"Timestamp", SKEP_AT(task.status.timestamp)},
    {"State", SKEP_AT(task.status.state)},
    {"Message", SKEP_AT(task.status.message)},
    {"Err", SKEP_AT(error), Show::if_not_empty},
    {"ContainerStatus", SKEP_AT(task.status.container), Show::if_not_null},
    {"PortStatus", &print_port_status},
};

}  // namespace

SKEP_TABLE(model::ContainerStatus) = {
    {"ContainerID", SKEP_AT(container_id)},
    {"PID", SKEP_AT(pid)},
    {"ExitCode", SKEP_AT(exit_code)},
};

SKEP_TABLE(TaskView) = {
    {"ID", SKEP_AT(task.id)},
    SKEP_META_ROWS(task.meta),
    {"Labels", [](const auto&, Writer& out) { out.raw("{}"); }},
    {"Spec", SKEP_AT(spec)},
    {"ServiceID", SKEP_AT(task.service)},
    {"Slot", &parse_slot, &print_slot, Show::if_not_null},
    {"NodeID", SKEP_AT(task.node), Show::if_not_empty},
    {"Status", &kTaskStatusRows},
    {"DesiredState", SKEP_AT(task.desired)},
    {"FirstFailure", SKEP_AT(task.is_first_failure), Show::if_not_empty},
    {"NetworksAttachments", &print_attachments, Show::if_not_empty},
    {"GenericResources", SKEP_AT(task.generic_resources), Show::if_not_empty},
    {"JobIteration", &print_job_iteration, Show::if_not_null},
    {"Volumes", &print_task_volumes, Show::if_not_empty},
};

std::string task_to_json(const TaskView& task) {
  return value_text(task);
}

}  // namespace skep::docker_json
