// The top level of translating a Compose project into a deploy request. Also refuses unsupported
// keys, and translates a service's mode, restart policy, dependencies and resources.
// SPDX-License-Identifier: Apache-2.0
#include "compose/translate.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "compose/translator.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/label_settings.hpp"
#include "core/model/limits.hpp"
#include "core/model/stack.hpp"
#include "core/rules/validate.hpp"

namespace skep::compose {
namespace {

// Unsupported keys, each with advice. They are refused, because a service that ignored them
// wouldn't do what its author meant.
constexpr std::pair<const char*, const char*> kRefusedKeys[] = {
    {"pre_start", "make it a service, and depend on it with service_completed_successfully"},
    {"post_start", "run it from the entrypoint, or in a service that depends on this one"},
    {"pre_stop", "have the entrypoint run it on SIGTERM"},
    {"provider", "run it outside the stack, and pass its address in the environment"},
    {"models", "run the model as a service, and pass its address in the environment"},
    {"volume_driver", "give each volume its driver under the top-level key volumes"},
    {"use_api_socket", "bind /var/run/docker.sock"},
    {"runtime", "each node chooses its own, so remove it; for NVIDIA's, write `gpus: all`"},
};

// Compose keys that skep ignores, each with the hint that is added to the message about them.
constexpr std::pair<std::string_view, const char*> kHints[] = {
    {"ipv6_address enable_ipv6", "networks have no IPv6 yet"},
    {"pull_policy pull_refresh_after", "each deploy looks tags up"},
    {"cpu_shares cpuset cpu_count cpu_percent", "use cpus"},
    {"external_links", "share a network with that service, and use its name"},
    {"credential_spec", "it is for Windows"},
    {"runtime", "each node chooses runc or crun"},
    {"develop", "it is for `docker compose watch`"},
};

// Ignored keys that a user doesn't need to hear of: the service works as its author meant.
constexpr std::string_view kHarmlessKeys =
    "pull_policy pull_refresh_after develop runtime attach annotations consistency selinux "
    "com.docker.network.bridge.name";

// `docker build`'s option for each key of `build`.
constexpr std::pair<const char*, const char*> kBuildOptions[] = {
    {"args", "--build-arg"},
    {"labels", "--label"},
    {"ssh", "--ssh"},
    {"target", "--target"},
    {"network", "--network"},
    {"pull", "--pull"},
    {"no_cache", "--no-cache"},
    {"tags", "--tag"},
    {"no_cache_filter", "--no-cache-filter"},
    {"cache_from", "--cache-from"},
    {"cache_to", "--cache-to"},
    {"shm_size", "--shm-size"},
    {"entitlements", "--allow"}};

bool any_taken(const Node& node) {
  return node.taken || std::ranges::any_of(node.children, &any_taken);
}

// Whether the node is empty or false throughout, and so means the same as an absent key.
bool says_nothing(const Node& node) {
  return (node.text.empty() || node.text == "false") &&
         std::ranges::all_of(node.children, &says_nothing);
}

void note_leftovers(Translator& stack, const std::string& subject, const Node& node,
                    const std::string& path) {
  for (const Node& child : node) {
    if (child.taken || says_nothing(child)) continue;
    const std::string inner = path + (path.empty() || child.key.empty() ? "" : ".") + child.key;
    if (any_taken(child) ||
        ((inner.starts_with("networks") || inner.starts_with("volumes")) && !child.is_scalar())) {
      note_leftovers(stack, subject, child, inner);
      continue;
    }
    std::string text = inner + (child.key.empty() ? " " + child.text : "") + " is ignored";
    for (const auto& [keys, hint] : kHints) {
      if (is_among(child.key, keys)) text += std::string(": ") + hint;
    }
    (is_among(child.key, kHarmlessKeys) ? stack.details : stack.notes)[text].insert(subject);
  }
}

std::string image_name_of(const Project& project, const Node& service) {
  const std::string& given = service.take("image").text;
  return given.empty() ? model::lower_case(project.name + "-" + service.key) : given;
}

// Translates `additional_contexts`, in which "service:NAME" stands for that service's image.
Status add_build_contexts(const Project& project, const Node& build, Build& made) {
  constexpr std::string_view kService = "service:";
  for (const Node& context : build.take("additional_contexts")) {
    std::string source = context.text;
    if (source.starts_with(kService)) {
      const Node* base = project.tree["services"].find(source.substr(kService.size()));
      if (!base) return context.at.refuse(source + " isn't in the file, or its profile is off");
      made.bases.push_back(image_name_of(project, *base));
      source = "docker-image://" + made.bases.back();
    }
    made.arguments.push_back("--build-context=" + context.key + "=" + source);
  }
  return {};
}

Result<Build> build_of(const ServiceDraft& service, const std::string& image) {
  const Node& build = service.node["build"];
  const std::string &context = build.take("context").text, &file = build.take("dockerfile").text;
  Build made{image,
             service.node["pull_policy"].text == "build",
             {"--tag=" + image},
             build.take("dockerfile_inline").text};
  if (made.always) service.node.take("pull_policy");
  const bool in_context = context.starts_with('/') && !file.starts_with('/');
  made.arguments.push_back("--file=" + (file.empty() ? "-"
                                        : in_context ? context + "/" + file
                                                     : file));
  for (const auto& [key, option] : kBuildOptions) {
    const Node& value = build.take(key);
    if (value.text == "false") continue;  // for Podman, --pull=false forbids every pull
    if (value.is_scalar()) made.arguments.push_back(option + ("=" + value.text));
    for (const Node& entry : value)
      made.arguments.push_back(option + ("=" + entry.key) +
                               (entry && !entry.key.empty() ? "=" : "") + entry.text);
  }
  for (const Node& host : build.take("extra_hosts"))
    made.arguments.push_back("--add-host=" + replace_all(host.text, "=", ":"));
  for (const Node& limit : build.take("ulimits"))
    made.arguments.push_back("--ulimit=" + limit.key + "=" + limit["soft"].text + ":" +
                             limit["hard"].text);
  for (const Node& platform : build.take("platforms")) made.platforms.push_back(platform.text);
  if (const Node& only = service.node["platform"]; only.text.find('/') != only.text.npos)
    made.platforms = {only.text};
  SKEP_TRY(add_build_contexts(service.stack.project, build, made));
  for (const Node& use : build["secrets"]) {
    const Node& secret = *service.stack.project.tree["secrets"].find(use.take("source").text);
    made.arguments.push_back("--secret=id=" + use.take(use["target"] ? "target" : "source").text +
                             (secret["file"] ? ",src=" + secret.take("file").text
                                             : ",env=" + secret.take("environment").text));
  }
  made.arguments.insert(made.arguments.end(), {"--", context});
  return made;
}

Status translate_labels(ServiceDraft& service) {
  for (const char* key : {"labels", "deploy.labels"}) {
    for (const Node& label : service.node.take(key)) service.labels[label.key] = label.text;
  }
  for (const Node& label : service.node["labels"]) {
    if (!label.key.starts_with("skep.")) service.container["Labels"][label.key] = label.text;
  }
  if (const Node& name = service.node.take("container_name"); !name.text.empty())
    service.container["Labels"][model::kContainerNameLabel] = name.text;
  service.container["Labels"][model::kStackLabel] = service.stack.project.name;
  return {};
}

bool must_complete(const ServiceDraft& service) {
  return std::ranges::any_of(service.stack.project.tree["services"], [&](const Node& other) {
    const Node* dependency = other["depends_on"].find(service.node.key);
    return dependency && (*dependency)["condition"].text == kConditions[2].first;
  });
}

Status translate_mode(ServiceDraft& service) {
  const Node& deploy = service.node["deploy"];
  std::string mode = deploy["mode"] ? deploy.take("mode").text : "replicated";
  const bool is_scheduled = service.labels.contains(std::string(model::kScheduleLabel));
  if (!mode.ends_with("-job") && (is_scheduled || must_complete(service))) {
    mode += "-job";
    if (!is_scheduled) service.detail("runs as a job: once now, and again when it is changed");
    if (!deploy["restart_policy"] && !service.node["restart"])
      service.task["RestartPolicy"]["Condition"] = "none";
  }
  Json numbers = Json::object();
  if (mode.starts_with("replicated") && deploy["replicas"])
    numbers[mode == "replicated" ? "Replicas" : "MaxConcurrent"] = *deploy.take("replicas").amount;
  for (const auto& [word, field] : kModes) {
    if (mode == word) service.spec["Mode"][field] = numbers;
  }
  for (const auto& [key, field] : kUpdateKeys) {
    if (!deploy[key] || mode.ends_with("-job")) continue;
    service.spec[field]["Parallelism"] = 1;
    write_fields(kUpdateFields, deploy[key], service.spec[field]);
  }
  return {};
}

Status translate_restart(ServiceDraft& service) {
  const Node& condition = service.node["deploy.restart_policy.condition"];
  const Node& restart =
      service.node["deploy.restart_policy"] ? condition : service.node.take("restart");
  if (restart.text.empty()) {
    // Compose would never restart this service, and Swarm always. With on-failure, a program that
    // sets something up runs once, and a server still survives a crash or the loss of its node.
    if (model::starts_as_in_compose(service.labels.get<model::Labels>()) &&
        !is_unattended(service) && !service.node["deploy.restart_policy"] &&
        !service.task.contains("RestartPolicy"))
      service.task["RestartPolicy"]["Condition"] = "on-failure";
    return {};
  }
  const std::vector<std::string> parts = split(restart.text, ':');
  Json& policy = service.task["RestartPolicy"];
  if (is_among(restart.text, "always unless-stopped any")) {
    policy["Condition"] = "any";
  } else if (is_among(restart.text, "no false none")) {
    policy["Condition"] = "none";
  } else if (parts[0] == "on-failure" && parts.size() <= 2) {
    policy["Condition"] = parts[0];
    if (parts.size() == 1) return {};
    policy["MaxAttempts"] = Json::parse(parts[1], nullptr, false);
    if (!policy["MaxAttempts"].is_number_unsigned())
      return restart.at.refuse("on-failure takes a number");
  } else {
    return restart.at.refuse(restart.key + " must be no, always, unless-stopped or on-failure");
  }
  return {};
}

Status translate_dependencies(ServiceDraft& service) {
  const Node& owner = network_owner(service.stack, service.node);
  std::vector<std::string> entries;
  for (const Node& dependency : service.node["depends_on"]) {
    const std::string& condition = dependency.take("condition").text;
    dependency.take("required");
    // Skip a dependency that isn't a service of this project. That is allowed for optional ones.
    if (!service.stack.project.tree["services"].find(dependency.key)) continue;
    // A sidecar's node waits for the owner's process. The leader would wait until the owner listens
    // on its published ports, which may be the sidecar's part.
    if (condition == "service_started" && &owner != &service.node && dependency.key == owner.key &&
        owner["network_mode"].text != "host")
      continue;
    for (const auto& [word, own] : kConditions) {
      if (condition == word)
        entries.push_back(service.stack.fitted(service.stack.scoped(dependency.key)) + ":" + own);
    }
  }
  std::ranges::sort(entries);
  service.label(model::kDependsOnLabel, join(entries, ","));
  return {};
}

Status translate_task(ServiceDraft& service) {
  const Node& node = service.node;
  Json& task = service.task;
  write_fields(kTaskFields, node, task);
  for (const auto& [list, fields] : kTaskLists) {
    for (const Node& entry : node[list.key])
      write_fields(fields, entry, task[Json::json_pointer(list.pointer)].emplace_back());
  }
  const auto limit = [&](const std::string& name) {
    return value_at(task, "/Resources/Limits/" + name);
  };
  if (limit("Pids") == -1) task["Resources"]["Limits"].erase("Pids");
  if (node["cpu_quota"].amount > 0 && limit("NanoCPUs").is_null()) {
    const int64_t period_us =
        std::max<int64_t>(node.take("cpu_period").amount.value_or(100'000), 1);
    const int64_t quota_us = std::min<int64_t>(*node.take("cpu_quota").amount, INT32_MAX);
    task["Resources"]["Limits"]["NanoCPUs"] = quota_us * 1'000'000'000 / period_us;
  }
  if (node["memswap_limit"].amount.value_or(0) != 0 && limit("MemoryBytes") > 0) {
    const int64_t both = *node.take("memswap_limit").amount;
    task["Resources"]["SwapBytes"] = both < 0 ? -1 : both - limit("MemoryBytes").get<int64_t>();
  }
  if (const std::vector<std::string> parts = split(node["platform"].text, '/'); parts.size() > 1) {
    node.take("platform");
    Json& platform = task["Placement"]["Platforms"][0];
    platform["OS"] = parts[0];
    platform["Architecture"] = parts[1] == "arm" ? "" : parts[1];  // as Docker's client has it
  }
  return {};
}

Status translate_service(Translator& stack, const Node& node, std::vector<Build>& builds) {
  for (const auto& [key, advice] : kRefusedKeys) {
    if (node[key].text == "runc") continue;  // Docker's default runtime only gets a note
    if (const Node& given = node.take(key); !says_nothing(given))
      return given.at.refuse(std::string(key) + " doesn't work on a cluster; " + advice);
  }
  Json spec, labels, task, container;
  ServiceDraft service{stack, node, spec, labels, task, container};
  const std::string image = image_name_of(stack.project, node);
  if (node["build"]) {
    SKEP_TRY_ASSIGN(Build build, build_of(service, image));
    builds.push_back(std::move(build));
  }
  spec["Name"] = stack.fitted(stack.scoped(node.key));
  container["Image"] = labels[model::kStackImageLabel] = image;
  if (model::is_among(node["pull_policy"].text, "missing if_not_present never")) {
    node.take("pull_policy");
    stack.deploy["KeepsDigest"] += spec["Name"];
  }
  for (const auto step : {&translate_labels, &decide_written_for, &translate_task, &translate_mode,
                          &translate_restart, &translate_dependencies, &translate_container,
                          &translate_network_attachments, &translate_ports, &translate_mounts})
    SKEP_TRY(step(service));
  node.take("profiles");
  node.take("expose");  // all ports are open to a service's networks
  note_leftovers(stack, node.key, node, "");
  task["ContainerSpec"] = std::move(container);
  spec["Labels"] = std::move(labels);
  spec["TaskTemplate"] = std::move(task);
  stack.deploy["Services"] += std::move(spec);
  return {};
}

std::set<std::string> lines_of(const std::map<std::string, std::set<std::string>>& messages) {
  std::set<std::string> lines;
  for (const auto& [text, subjects] : messages)
    lines.insert(model::printable(join({subjects.begin(), subjects.end()}, ", ") + ": " + text));
  return lines;
}

}  // namespace

std::string note_hash(const std::string& note) {
  return hash_suffix(note).substr(1);
}

std::string hash_suffix(const std::string& text) {
  uint32_t hash = 2166136261;  // FNV-1a
  for (const unsigned char c : text) hash = (hash ^ c) * 16777619;
  return fmt::format("-{:06x}", hash >> 8);
}

std::string Translator::fitted(const std::string& name) {
  if (name.size() <= model::kNameLengthMax) return name;
  const std::string suffix = hash_suffix(name);
  const std::string shorter = name.substr(0, model::kNameLengthMax - suffix.size()) + suffix;
  notes["this name is too long, and becomes " + shorter].insert(name);
  return shorter;
}

void Translator::unmet(const Node& key, const std::string& why) {
  constexpr size_t kListedMax = 64;  // the first is enough for a refusal
  key.taken = true;
  if (unmet_keys.size() < kListedMax) unmet_keys.push_back(model::printable(key.at.say(why)));
}

void ServiceDraft::label(std::string_view name, const std::string& value) const {
  if (!value.empty()) labels.emplace(std::string(name), value);
}

Result<Translation> translate(Project project, const Disk& disk) {
  const Node& services = project.tree["services"];
  if (services.children.empty())
    return fail(ErrorKind::invalid, project.inactive.empty()
                                        ? "the file has no services"
                                        : "all services have a profile; choose one with --profile");
  if (services.children.size() > model::kStackServicesMax)
    return services.at.refuse(fmt::format("a stack can have at most {} services; split the stack",
                                          model::kStackServicesMax));
  Json deploy;
  Translator stack{project, disk, deploy};
  Translation result{{}, {project.warnings.begin(), project.warnings.end()}, {}};
  SKEP_TRY(expand_volumes_from(stack, *project.tree.find("services")));
  SKEP_TRY(translate_networks(stack));
  for (const Node& service : services) SKEP_TRY(translate_service(stack, service, result.builds));
  SKEP_TRY(translate_files(stack));
  for (const auto& [path, upload] : stack.uploads) result.uploads.push_back(upload);
  group_services(stack);
  for (const std::string& name : project.inactive) {
    deploy["Keep"] += stack.fitted(stack.scoped(name));
    stack.details["not deployed without --profile"].insert(name);
  }
  for (const std::string object_type : {"network", "volume", "config", "secret"}) {
    for (const Node& object : project.tree[object_type + "s"])
      note_leftovers(stack, object_type + " " + object.key, object, "");
  }
  std::ranges::copy(lines_of(stack.notes), std::back_inserter(result.notes));
  std::ranges::copy(lines_of(stack.details), std::back_inserter(result.details));
  for (const std::string& message : stack.unmet_keys) deploy["Unmet"] += message;
  if (stack.unmet_keys.empty()) deploy["Notes"] += kNothingUnmet;
  constexpr size_t kRememberedMax = 1000;
  for (size_t i = 0; i < std::min(result.notes.size(), kRememberedMax); ++i)
    deploy["Notes"] += note_hash(result.notes[i]);
  result.deploy = deploy.dump(-1, ' ', false, Json::error_handler_t::replace);
  if (result.deploy != deploy.dump(-1, ' ', false, Json::error_handler_t::ignore))
    return fail(ErrorKind::invalid, "the value of a variable isn't UTF-8");
  return result;
}

}  // namespace skep::compose
