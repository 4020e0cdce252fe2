// Parses the body of a request to deploy a stack. Its services, networks, configs and secrets go
// through the same parsers as in POST /services/create and so on, so the same input is accepted.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/stack.hpp"

#include <utility>

#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

template <class Spec, class Parse>
Status parse_objects(const Json& list, const Path& path, const std::string& type_name,
                     std::vector<Spec>& specs, Parse parse) {
  if (!list.is_array()) return wrong_type(path, "a list", list);
  constexpr size_t kListedMax = 4096;  // far above a stack's limits; an empty spec takes 2 KiB
  if (list.size() > kListedMax)
    return fail(ErrorKind::too_large, "this stack has too many " + type_name + "s; split it");
  for (const Json& object : list) {
    const Json* name = find_field(object, "Name");
    if (!name || !name->is_string())
      return fail(ErrorKind::invalid, "a stack's " + type_name + " needs a name");
    Result<Spec> spec = parse(document_text(object));
    if (!spec) return fail(spec.error().within(type_name + " " + name->get<std::string>()));
    specs.push_back(std::move(*spec));
  }
  return {};
}

Result<model::NetworkSpec> parse_stack_network(std::string_view text) {
  SKEP_TRY_ASSIGN(NetworkCreate asked, parse_network_create(text));
  if (asked.spec.driver != "bridge" && asked.scope != "local" && !asked.ingress)
    return std::move(asked.spec);
  return fail(ErrorKind::invalid, "a stack's network can't be local, a bridge or the ingress");
}

Status parse_deploy_field(const std::string& key, const Json& json, StackDeploy& deploy,
                          model::Labels& logins) {
  const Path path{nullptr, key};
  model::StackChange& change = deploy.change;
  if (key == "Services")
    return parse_objects(json, path, "service", change.services, &parse_service_spec);
  if (key == "Networks")
    return parse_objects(json, path, "network", change.networks, &parse_stack_network);
  if (key == "Configs")
    return parse_objects(json, path, "config", change.configs, &parse_file_spec);
  if (key == "Secrets")
    return parse_objects(json, path, "secret", change.secrets, &parse_file_spec);
  if (key == "RegistryAuth") return Codec<model::Labels>::parse(json, logins, path);
  if (key == "ResolveImage") return Codec<std::string>::parse(json, deploy.resolve_image, path);
  if (key == "Prune") return Codec<bool>::parse(json, deploy.prune, path);
  if (key == "Keep") return Codec<std::vector<std::string>>::parse(json, deploy.keep, path);
  if (key == "ExternalVolumes")
    return Codec<std::vector<std::string>>::parse(json, deploy.external_volumes, path);
  if (key == "VolumesFrom")
    return Codec<std::vector<std::string>>::parse(json, deploy.volumes_from, path);
  if (key == "Notes") return Codec<std::vector<std::string>>::parse(json, change.notes, path);
  if (key == "Unmet") return Codec<std::vector<std::string>>::parse(json, deploy.unmet, path);
  if (key == "Message") return Codec<std::string>::parse(json, change.message, path);
  if (key == "Built") return Codec<std::vector<std::string>>::parse(json, deploy.built, path);
  if (key == "KeepsDigest")
    return Codec<std::vector<std::string>>::parse(json, deploy.keeps_digest, path);
  if (key == "Backup") return Codec<std::string>::parse(json, change.backup, path);
  if (key == "SkipJobs") return Codec<bool>::parse(json, change.skips_jobs, path);
  return fail(ErrorKind::invalid, "a deploy has no field " + key);
}

}  // namespace

Result<StackDeploy> parse_stack_deploy(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  if (!json.is_object()) return wrong_type(Path{}, "an object", json);
  StackDeploy deploy;
  model::Labels logins;
  for (const auto& item : json.items()) {
    if (!item.value().is_null())
      SKEP_TRY(parse_deploy_field(item.key(), item.value(), deploy, logins));
  }
  if (const std::string& when = deploy.resolve_image;
      when != "always" && when != "changed" && when != "never")
    return fail(ErrorKind::invalid, "ResolveImage: must be always, changed or never");
  constexpr size_t kExternalVolumesMax = 256;  // each may be searched for on all nodes
  if (deploy.external_volumes.size() > kExternalVolumesMax)
    return fail(ErrorKind::too_large, "a stack can have 256 external volumes; split the stack");
  if (std::max(deploy.built.size(), deploy.keeps_digest.size()) > model::kStackServicesMax)
    return fail(ErrorKind::too_large, "Built and KeepsDigest take one entry for each service");
  if (deploy.change.backup.size() > 64 || !model::is_alphanumeric(deploy.change.backup))
    return fail(ErrorKind::invalid, "Backup: expected a backup's id");
  constexpr size_t kVolumesFromMax = 256;  // each may need an image
  if (deploy.volumes_from.size() > kVolumesFromMax)
    return fail(ErrorKind::too_large,
                "a stack can have 256 entries of volumes_from; split the stack");
  for (size_t i = 0; i < deploy.change.services.size(); ++i) {
    model::ServiceSpec& spec = deploy.change.services[i];
    // The registry login is moved, not copied, to bound memory use: a body may list the same
    // service thousands of times, and duplicates are refused only later.
    spec.task.registry_auth = std::exchange(logins[spec.name], "");
    if (!std::holds_alternative<model::Replicated>(spec.mode) ||
        find_path(json["Services"][i], "Mode.Replicated.Replicas"))
      continue;
    deploy.keeps_replicas.insert(spec.name);
    std::erase_if(spec.as_given,
                  [](const auto& entry) { return entry.first.starts_with("/Mode"); });
  }
  return deploy;
}

SKEP_TABLE(model::VolumeClaim) = {
    {"Service", SKEP_AT(service)},
    {"Slot", SKEP_AT(slot)},
    {"Volume", SKEP_AT(volume)},
    {"Hostname", SKEP_AT(place.hostname)},
};

Result<model::VolumeClaim> parse_volume_node(std::string_view text) {
  return parse_value<model::VolumeClaim>(text);
}

}  // namespace skep::docker_json
