// A job's secrets have its name before their own.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/system_jobs.hpp"

#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/base/variables_file.hpp"
#include "core/requests/requests.hpp"

namespace skep::requests {
namespace {

constexpr const char* kJobUser = "98";

}  // namespace

Result<std::string> provider_variables(const std::string& text) {
  SKEP_TRY_ASSIGN(const auto keys,
                  model::parse_variables_file("keys", text, model::Dialect::docker));
  std::string lines;
  for (const auto& [line, name, given] : keys) {
    if (!given || name[0] <= '9' || !model::is_alphanumeric(name, "_"))
      return fail(
          ErrorKind::invalid,
          fmt::format("key {} isn't NAME=VALUE, with a name of letters, digits and _", line));
    std::string_view value = std::string_view(*given).substr(0, given->find_last_not_of(" \t") + 1);
    if (value.size() > 1 && value.front() == value.back() && (value[0] == '"' || value[0] == '\''))
      value = value.substr(1, value.size() - 2);
    lines += fmt::format("{}={}\n", name, value);
  }
  return lines;
}

model::ServiceSpec system_job(std::string name, std::string image) {
  model::ServiceSpec spec;
  spec.name = std::move(name);
  spec.mode = model::ReplicatedJob();
  spec.labels[std::string(model::kOnDrainLabel)] = "stay";  // managers are often drained
  spec.task.placement = model::Placement{.constraints = {"node.role==manager"}};
  spec.task.restart = model::RestartPolicy{.condition = model::RestartCondition::none};
  model::ContainerSpec& container = spec.task.container;
  container.image = std::move(image);
  container.mounts = {{.type = model::MountType::tmpfs, .target = "/tmp"}};
  container.user = std::string(kJobUser) + ":" + kJobUser;
  container.read_only = true;
  container.capability_drop = {"ALL"};
  container.privileges.no_new_privileges = true;
  container.stop_signal = "SIGKILL";
  return spec;
}

Result<model::ServiceId> create_system_job(store::Draft& draft, model::ServiceSpec spec,
                                           const std::map<std::string, std::string>& files,
                                           model::IdSource& ids) {
  for (const auto& [file, data] : files) {
    if (data.empty()) continue;
    const model::Secret secret{{ids.next()}, {}, {.name = spec.name + "-" + file, .data = data}};
    draft.put(secret);
    spec.task.container.secrets.push_back(
        {secret.id.str(), secret.spec.name, file, kJobUser, kJobUser, 0400});
  }
  return create_service(draft, std::move(spec), ids);
}

void erase_system_job(store::Draft& draft, model::ServiceId id) {
  const store::Row<model::Service> job = draft.service(id);
  if (!job) return;
  // By their names, since an administrator may have given the job other secrets too.
  for (const model::FileReference& file : draft.spec_of(*job)->task.container.secrets) {
    if (file.name.starts_with(job->name))
      draft.erase(model::SecretId::parse(file.id).value_or(model::SecretId()));
  }
  draft.erase(id);
}

}  // namespace skep::requests
