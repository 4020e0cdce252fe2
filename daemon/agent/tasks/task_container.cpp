// The rewrites run in the order of their table. The first error ends them.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/task_container.hpp"

#include <algorithm>

#include "core/model/anonymous_volumes.hpp"
#include "core/model/generic_resources.hpp"
#include "core/model/host_grants.hpp"
#include "core/model/networks.hpp"
#include "core/model/stack.hpp"
#include "core/model/task_templates.hpp"
#include "core/model/validate.hpp"
#include "daemon/agent/identity_text.hpp"

namespace skep::agent {
namespace {

Status fill_in_templates(const AssignedTask& assigned, const AgentOptions& options,
                         model::TaskSpec* spec) {
  if (!model::has_templates(spec->container)) return {};
  SKEP_TRY_ASSIGN(spec->container,
                  model::expand_templates(spec->container, template_context(assigned, options)));
  return {};
}

Status name_cluster_volumes(const AssignedTask& assigned, const AgentOptions&,
                            model::TaskSpec* spec) {
  std::vector<model::Mount>& mounts = spec->container.mounts;
  for (const model::TaskVolume& volume : assigned.task.volumes) {
    if (volume.mount >= mounts.size()) return fail(ErrorKind::invalid, "a volume has no mount");
    mounts[volume.mount].type = model::MountType::cluster;
    mounts[volume.mount].source = volume.name;
  }
  return {};
}

Status add_swarm_labels(const AssignedTask& assigned, const AgentOptions&, model::TaskSpec* spec) {
  model::Labels& labels = spec->container.labels;
  labels["com.docker.swarm.node.id"] = assigned.task.node.str();
  labels["com.docker.swarm.service.id"] = assigned.task.service.str();
  labels["com.docker.swarm.service.name"] = assigned.task.service_name;
  labels["com.docker.swarm.task"] = "";
  labels["com.docker.swarm.task.id"] = assigned.task.id.str();
  labels["com.docker.swarm.task.name"] = model::task_name(assigned.task);
  return {};
}

Status name_after_node(const AssignedTask&, const AgentOptions& options, model::TaskSpec* spec) {
  std::string& hostname = spec->container.hostname;
  if (hostname.empty() && model::joins(*spec, model::kHostNetwork)) hostname = options.hostname;
  return {};
}

// Last in the list, so they replace the service's own variables of these names.
Status name_generic_resources(const AssignedTask& assigned, const AgentOptions&,
                              model::TaskSpec* spec) {
  for (std::string& variable : model::resource_variables(assigned.task.generic_resources)) {
    spec->container.env.push_back(std::move(variable));
  }
  return {};
}

// The scheduler may have seen an older configuration.
Status check_grants(const AssignedTask&, const AgentOptions& options, model::TaskSpec* spec) {
  for (const std::string& grant : model::grants_needed(spec->container)) {
    if (std::ranges::count(options.grants, grant) > 0) continue;
    return fail(ErrorKind::denied, "this node's services_may_use doesn't name " + grant);
  }
  return {};
}

using SpecRewrite = Status (*)(const AssignedTask&, const AgentOptions&, model::TaskSpec*);
constexpr SpecRewrite kSpecRewrites[] = {
    fill_in_templates, name_cluster_volumes,   add_swarm_labels,
    name_after_node,   name_generic_resources, check_grants,
};

}  // namespace

templates::Value template_context(const AssignedTask& assigned, const AgentOptions& options) {
  const model::NodeDescription node{.hostname = options.hostname, .platform = options.platform};
  return model::template_context(assigned.task, assigned.service_labels, node);
}

TaskContainer task_container(const AssignedTask& assigned, const AgentOptions& options) {
  const model::Task& task = assigned.task;
  TaskContainer made{
      {container_id_of(task.id), model::task_name(task), SandboxId{task.id.bits}, *assigned.spec},
      model::validate_image_reference("image", assigned.spec->container.image)};
  if (model::keeps_anonymous_volumes(assigned.service_labels))
    made.config.anonymous_volume_prefix = model::anonymous_volume_prefix(task);
  made.config.expected_volumes = task.expected_volumes;
  made.config.awaits_expected_volumes = task.awaits_expected_volumes;
  for (const SpecRewrite rewrite : kSpecRewrites) {
    if (made.usable) made.usable = rewrite(assigned, options, &made.config.spec);
  }
  return made;
}

Sandbox sandbox_of(const AssignedTask& assigned) {
  const auto stack = assigned.service_labels.find(model::kStackLabel);
  return {.id = SandboxId{assigned.task.id.bits},
          .spec = assigned.spec,
          .addresses = assigned.task.addresses,
          .stack = stack == assigned.service_labels.end() ? "" : stack->second};
}

StoredSandbox stored_sandbox_of(const StoredTask& stored) {
  const model::TaskState state = stored.status.state;
  const bool attached = state >= model::TaskState::ready && state <= model::TaskState::running;
  return {sandbox_of(stored.assigned), stored.container.endpoints, attached,
          stored.status.local_address, stored.status.host_ports};
}

}  // namespace skep::agent
