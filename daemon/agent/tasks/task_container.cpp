// Derives a task's container, sandbox and secret files from its assignment. The functions in
// kSpecRewrites adapt the service's spec to the task; they run in order, up to the first error.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/task_container.hpp"

#include <algorithm>

#include "core/model/stack.hpp"
#include "core/rules/files.hpp"
#include "core/rules/generic_resources.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/task_templates.hpp"
#include "core/rules/validate.hpp"
#include "core/templates/functions.hpp"
#include "core/templates/template.hpp"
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

// Adds environment variables for the task's generic resources. They come last, to override others.
Status name_generic_resources(const AssignedTask& assigned, const AgentOptions&,
                              model::TaskSpec* spec) {
  for (std::string& variable : model::resource_variables(assigned.task.generic_resources)) {
    spec->container.env.push_back(std::move(variable));
  }
  return {};
}

// Checks that this node's `services_may_use` setting allows the host access that the task needs.
// The scheduler checks that too, but may have seen an older configuration.
Status check_grants(const AssignedTask&, const AgentOptions& options, model::TaskSpec* spec) {
  for (const std::string& grant : model::grants_needed(spec->container)) {
    if (std::ranges::count(options.grants, grant) > 0) continue;
    return fail(ErrorKind::denied,
                "this node's services_may_use doesn't name " + grant +
                    "; add it to that list in the node's skepd.toml, and restart skepd");
  }
  return {};
}

using SpecRewrite = Status (*)(const AssignedTask&, const AgentOptions&, model::TaskSpec*);
constexpr SpecRewrite kSpecRewrites[] = {
    fill_in_templates, name_cluster_volumes,   add_swarm_labels,
    name_after_node,   name_generic_resources, check_grants,
};

// Returns the functions that a templated secret or config may call, such as `secret` and `env`.
// Both arguments must outlive the result, and `files` must have every secret and config of
// `container`. The functions capture their maps, such as `by_path`, by shared_ptr, because a
// function is copied each time a template uses it.
templates::Functions file_functions(const model::ContainerSpec& container,
                                    const AssignedFiles& files) {
  templates::Functions functions = templates::spec_functions();
  for (const model::FileKind* kind : model::kFileKinds) {
    const auto by_path = std::make_shared<std::map<std::string, std::string_view>>();
    for (const model::FileReference& reference : container.*kind->references)
      by_path->emplace(model::target_path(*kind, reference), files.at(reference.id)->data);
    functions[std::string(kind->noun)] =
        templates::text_function([kind, by_path](const std::string& target) -> Result<std::string> {
          const auto found = by_path->find(model::target_path(*kind, {.target = target}));
          if (found != by_path->end()) return std::string(found->second);
          return fail(ErrorKind::invalid, "the service has none with that target");
        });
  }
  const auto variables = std::make_shared<std::map<std::string_view, std::string_view>>();
  for (const std::string_view variable : container.env) {
    const size_t equals = variable.find('=');
    if (equals != variable.npos)
      (*variables)[variable.substr(0, equals)] = variable.substr(equals + 1);
  }
  functions["env"] =
      templates::text_function([variables](const std::string& name) -> Result<std::string> {
        const auto found = variables->find(name);
        return std::string(found == variables->end() ? "" : found->second);
      });
  return functions;
}

Status all_arrived(const AssignedTask& assigned, const model::ContainerSpec& container) {
  if (!assigned.files) {
    return fail(ErrorKind::busy, "waiting for a manager to send the secrets and configs");
  }
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      if (assigned.files->contains(reference.id)) continue;
      return fail(ErrorKind::not_found, std::string(kind->noun) + " not found: " + reference.name);
    }
  }
  return {};
}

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
  const bool keeps_all = model::keeps_anonymous_volumes(assigned.service_labels);
  if (keeps_all || task.observes_volumes)
    made.config.anonymous_volume_prefix = model::anonymous_volume_prefix(task);
  made.config.observes_volumes = task.observes_volumes && !keeps_all;
  made.config.expected_shares = task.expected_shares;
  made.config.stack = model::stack_name(assigned.service_labels);
  // Compose never stops a container for its health, so files for one machine rarely have a start
  // period that covers an installation or a migration.
  if (model::starts_as_in_compose(assigned.service_labels))
    made.config.start_time = health::StartTime::unlimited;
  made.config.keeps_folders =
      task.made_for.restart && (task.slot.node || !task.expected_volumes.empty());
  made.config.task_node = task.node;
  made.config.volume_driver = task.volume_driver;
  made.config.data = task.data;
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
          .stack = stack == assigned.service_labels.end() ? "" : stack->second,
          .service = assigned.task.service};
}

StoredSandbox stored_sandbox_of(const StoredTask& stored) {
  const model::TaskState state = stored.status.state;
  const bool attached = state >= model::TaskState::ready && state <= model::TaskState::running;
  return {sandbox_of(stored.assigned), stored.container.endpoints, attached,
          stored.status.local_address, stored.status.host_ports};
}

// Builds the task's config and secret files. A file that is no template shares its bytes with
// `assigned`, to avoid a copy.
Result<std::vector<SecretFile>> task_files(const AssignedTask& assigned,
                                           const model::ContainerSpec& container,
                                           const templates::Value& context) {
  SKEP_TRY(all_arrived(assigned, container));
  const templates::Functions functions = file_functions(container, *assigned.files);
  templates::Budget budget;
  std::vector<SecretFile> files;
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      const std::shared_ptr<const model::FileSpec>& spec = assigned.files->at(reference.id);
      std::shared_ptr<const std::string> data(spec, &spec->data);
      if (!spec->templating.empty()) {
        Result<std::string> text = templates::expand(spec->data, context, functions, budget);
        if (!text) return fail(text.error().within(std::string(kind->noun) + " " + reference.name));
        data = std::make_shared<const std::string>(std::move(*text));
      }
      // The managers have checked that the uid and gid are numbers.
      files.push_back(
          {model::target_path(*kind, reference), model::owner_number(reference.uid).value_or(0),
           model::owner_number(reference.gid).value_or(0), reference.mode, std::move(data)});
    }
  }
  return files;
}

}  // namespace skep::agent
