// Builds specs from options. Create and update differ in lists; ServiceFields handles other fields.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_edit.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/commands/container_options.hpp"
#include "cli/commands/endpoint_options.hpp"
#include "cli/commands/mount_option.hpp"
#include "core/model/image_reference.hpp"
#include "core/model/words.hpp"

namespace skep::cli {
namespace {

// Makes the tag explicit, so listings show which image is meant. The daemon validates the rest.
std::string tagged(const std::string& image) {
  const Result<model::ImageReference> name = model::parse_image_reference(image);
  const bool is_bare = name && name->tag.empty() && name->digest.empty();
  return is_bare && !model::is_image_id(image) ? image + ":latest" : image;
}

std::string variable_name(const Json& variable) {
  const std::string text = variable.is_string() ? variable.get<std::string>() : std::string();
  return text.substr(0, text.find('='));
}

void change_env(Json& container, const ListChange& change) {
  std::vector<Json> added;
  for (const std::string& variable : change.add) added.emplace_back(resolved_variable(variable));
  change_list(container, "Env", change.remove, added, &variable_name);
}

// `parse` is any of the functions that read one value of an option.
template <class Parse>
Result<std::vector<Json>> parsed(const Words& words, Parse parse) {
  std::vector<Json> out;
  for (const std::string& word : words) {
    SKEP_TRY_ASSIGN(out.emplace_back(), parse(word));
  }
  return out;
}

template <class Parse>
Status append(Json& parent, const char* key, const Words& words, Parse parse) {
  SKEP_TRY_ASSIGN(const std::vector<Json> items, parsed(words, parse));
  for (const Json& item : items) parent[key].push_back(item);
  return {};
}

Status set_mode(const std::string& mode, Json& spec) {
  if (mode == "replicated") {
    spec["Mode"]["Replicated"] = Json::object();
  } else if (mode == "global") {
    spec["Mode"]["Global"] = Json::object();
  } else if (mode == "replicated-job") {
    spec["Mode"]["ReplicatedJob"] = Json::object();
  } else if (mode == "global-job") {
    spec["Mode"]["GlobalJob"] = Json::object();
  } else {
    return fail(
        ErrorKind::invalid,
        "unknown mode '" + mode + "'; expected replicated, global, replicated-job or global-job");
  }
  return {};
}

Status fill_container(const CreateOptions& options, const Words& words, Json& container) {
  container["Image"] = tagged(words[0]);
  if (words.size() > 1) container["Args"] = Words(words.begin() + 1, words.end());
  Words variables;
  for (const std::string& file : options.env_files) {
    SKEP_TRY_ASSIGN(const Words some, variables_of_file(file));
    variables.insert(variables.end(), some.begin(), some.end());
  }
  variables.insert(variables.end(), options.env.begin(), options.env.end());
  change_env(container, {.add = variables, .remove = {}});
  if (!options.container_labels.empty()) add_pairs(container["Labels"], options.container_labels);
  if (!options.groups.empty()) container["Groups"] = options.groups;
  change_capabilities(container, options.cap_add, options.cap_drop);
  if (!options.sysctls.empty()) add_pairs(container["Sysctls"], options.sysctls);
  if (!options.dns.empty()) container["DNSConfig"]["Nameservers"] = options.dns;
  if (!options.dns_options.empty()) container["DNSConfig"]["Options"] = options.dns_options;
  if (!options.dns_search.empty()) {
    SKEP_TRY(append(container["DNSConfig"], "Search", options.dns_search, parse_search_domain));
  }
  SKEP_TRY(append(container, "Hosts", options.hosts, parse_host));
  SKEP_TRY(append(container, "Ulimits", options.ulimits, parse_ulimit));
  return append(container, "Mounts", options.mounts, parse_mount);
}

Status edit_mounts(const ListChange& change, Json& container) {
  if (change.empty()) return {};
  const auto target = [](const Json& mount) { return text_at(mount, "/Target"); };
  SKEP_TRY_ASSIGN(const std::vector<Json> added, parsed(change.add, parse_mount));
  std::set<std::string> targets;
  for (const Json& mount : added) {
    if (!targets.insert(target(mount)).second) {
      return fail(ErrorKind::invalid, "duplicate mount target");
    }
  }
  change_list(container, "Mounts", change.remove, added, target);
  // The docker CLI sorts mounts this way on every update. Match it, or its next update (say, of the
  // replica count) would look like a change to the mounts.
  Json& mounts = container["Mounts"];
  std::stable_sort(mounts.begin(), mounts.end(), [&](const Json& a, const Json& b) {
    return std::pair(text_at(a, "/Source"), target(a)) <
           std::pair(text_at(b, "/Source"), target(b));
  });
  return {};
}

Status edit_name_resolution(const EditOptions& options, Json& container) {
  if (!options.hosts.empty()) {
    ListChange hosts;
    for (const std::string& host : options.hosts.add) {
      SKEP_TRY_ASSIGN(hosts.add.emplace_back(), parse_host(host));
    }
    container["Hosts"] =
        without_hosts(array_at(container, "/Hosts").get<Words>(), options.hosts.remove);
    change_texts(container, "Hosts", hosts);
  }
  if (options.dns.empty() && options.dns_options.empty() && options.dns_search.empty()) return {};
  Json& dns = container["DNSConfig"];
  change_texts(dns, "Nameservers", options.dns);
  change_texts(dns, "Options", options.dns_options);
  ListChange search = options.dns_search;
  for (std::string& domain : search.add) {
    SKEP_TRY_ASSIGN(domain, parse_search_domain(domain));
  }
  change_texts(dns, "Search", search);
  return {};
}

Status edit_container(const EditOptions& options, Json& container) {
  if (options.image) container["Image"] = tagged(*options.image);
  if (options.args) {
    SKEP_TRY_ASSIGN(const Words words, shell_words(*options.args));
    container["Args"] = words;
  }
  change_pairs(container, "Labels", options.container_labels);
  change_pairs(container, "Sysctls", options.sysctls);
  change_env(container, options.env);
  change_texts(container, "Groups", options.groups);
  change_capabilities(container, options.cap_add, options.cap_drop);
  SKEP_TRY_ASSIGN(const std::vector<Json> ulimits, parsed(options.ulimits.add, parse_ulimit));
  change_list(container, "Ulimits", options.ulimits.remove, ulimits,
              [](const Json& limit) { return text_at(limit, "/Name"); });
  SKEP_TRY(edit_name_resolution(options, container));
  return edit_mounts(options.mounts, container);
}

Status edit_placement(const EditOptions& options, Json& task) {
  if (!options.constraints.empty()) {
    change_texts(task["Placement"], "Constraints", options.constraints);
  }
  if (options.preferences.empty()) return {};
  SKEP_TRY_ASSIGN(const std::vector<Json> added, parsed(options.preferences.add, parse_preference));
  change_list(task["Placement"], "Preferences", options.preferences.remove, added,
              [](const Json& preference) {
                return "spread=" + text_at(preference, "/Spread/SpreadDescriptor");
              });
  return {};
}

// "gpu=2".
Result<Json> parse_generic_resource(const std::string& text) {
  const size_t equals = text.find('=');
  const auto count = model::parse_number<int64_t>(text.substr(equals + 1));
  if (equals == text.npos || !count)
    return fail(ErrorKind::invalid, "'" + text + "' is not KIND=NUMBER");
  return Json{{"DiscreteResourceSpec", {{"Kind", text.substr(0, equals)}, {"Value", *count}}}};
}

Status edit_generic_resources(const ListChange& change, Json& task) {
  if (change.empty()) return {};
  SKEP_TRY_ASSIGN(const std::vector<Json> added, parsed(change.add, parse_generic_resource));
  change_list(task["Resources"]["Reservations"], "GenericResources", change.remove, added,
              [](const Json& one) { return text_at(one, "/DiscreteResourceSpec/Kind"); });
  return {};
}

// Validates an option by parsing it and discarding the result. It is parsed again for use later.
template <auto parse>
Status readable(const std::string& text) {
  const auto value = parse(text);
  return value ? Status() : fail(value.error());
}

Status check_variable(const std::string& variable) {
  if (!variable.empty() && variable.front() != '=') return {};
  return fail(ErrorKind::invalid, "invalid environment variable: " + variable);
}

}  // namespace

void CreateOptions::declare(const Command& command) {
  fields.declare(command);
  command.text("--name", name, "string", "Service name");
  command.text("--mode", mode, "string",
               "Service mode (\"replicated\", \"global\", \"replicated-job\", \"global-job\")");
  command.list("--constraint", constraints, "list", "Placement constraints");
  command.list("-l,--label", labels, "list", "Service labels", check_label);
  command.list("--container-label", container_labels, "list", "Container labels", check_label);
  command.list("-e,--env", env, "list", "Set environment variables", check_variable);
  command.list("--env-file", env_files, "list", "Read in a file of environment variables");
  command.list("--placement-pref", preferences, "pref", "Add a placement preference",
               readable<parse_preference>);
  command.list("--network", networks, "network", "Network attachments",
               readable<parse_network_attachment>);
  command.list("-p,--publish", ports, "port", "Publish a port as a node port",
               readable<parse_published_ports>);
  command.list("--mount", mounts, "mount", "Attach a filesystem mount to the service",
               readable<parse_mount>);
  command.list("--host", hosts, "list", "Set one or more custom host-to-IP mappings (host:ip)",
               readable<parse_host>);
  command.list("--group", groups, "list", "Set supplementary user groups for the container");
  command.list("--cap-add", cap_add, "list", "Add Linux capabilities");
  command.list("--cap-drop", cap_drop, "list", "Drop Linux capabilities");
  command.list("--dns", dns, "list", "Set custom DNS servers", readable<parse_name_server>);
  command.list("--dns-option", dns_options, "list", "Set DNS options");
  command.list("--dns-search", dns_search, "list", "Set custom DNS search domains",
               readable<parse_search_domain>);
  command.list("--sysctl", sysctls, "list", "Sysctl options");
  command.list("--ulimit", ulimits, "ulimit", "Ulimit options", readable<parse_ulimit>);
  for (size_t i = 0; i < files.size(); ++i) {
    const std::string noun(model::kFileKinds[i]->noun);
    command.list("--" + noun, files[i].add, model::kFileKinds[i]->noun,
                 "Give the service a " + noun, readable<parse_file_reference>);
  }
  command.list("--generic-resource", generic_resources, "list",
               "Reserve a generic resource (kind=number)", readable<parse_generic_resource>);
}

Result<Json> make_spec(const CreateOptions& options, const Words& words) {
  Json spec = {{"Name", options.name.value_or("")}, {"Labels", Json::object()}};
  add_pairs(spec["Labels"], options.labels);
  SKEP_TRY(set_mode(options.mode.value_or("replicated"), spec));
  Json& task = spec["TaskTemplate"];
  SKEP_TRY(fill_container(options, words, task["ContainerSpec"]));
  if (!options.constraints.empty()) task["Placement"]["Constraints"] = options.constraints;
  if (!options.preferences.empty()) {
    SKEP_TRY(append(task["Placement"], "Preferences", options.preferences, parse_preference));
  }
  SKEP_TRY(edit_generic_resources({.add = options.generic_resources, .remove = {}}, task));
  SKEP_TRY(append(task, "Networks", options.networks, parse_network_attachment));
  SKEP_TRY(edit_ports({.add = options.ports, .remove = {}}, spec));
  SKEP_TRY(options.fields.apply(spec));
  return spec;
}

void EditOptions::declare(const Command& command) {
  fields.declare(command);
  command.text("--image", image, "string", "Service image tag");
  command.text("--args", args, "command", "Service command args");
  labels.declare(command, "label", "a service label", check_label);
  container_labels.declare(command, "container-label", "a container label", check_label);
  constraints.declare(command, "constraint", "a placement constraint");
  env.declare(command, "env", "an environment variable", check_variable);
  preferences.declare(command, "placement-pref", "a placement preference",
                      readable<parse_preference>);
  networks.declare(command, "network", "a network", readable<parse_network_attachment>);
  ports.declare(command, "publish", "a published port", readable<parse_published_ports>);
  mounts.declare(command, "mount", "a mount, known by its target path", readable<parse_mount>);
  hosts.declare(command, "host", "a custom host-to-IP mapping (\"host:ip\")", readable<parse_host>);
  groups.declare(command, "group", "a supplementary user group");
  dns.declare(command, "dns", "a custom DNS server", readable<parse_name_server>);
  dns_options.declare(command, "dns-option", "a DNS option");
  dns_search.declare(command, "dns-search", "a custom DNS search domain",
                     readable<parse_search_domain>);
  sysctls.declare(command, "sysctl", "a Sysctl option");
  ulimits.declare(command, "ulimit", "a ulimit option", readable<parse_ulimit>);
  command.list("--cap-add", cap_add, "list", "Add Linux capabilities");
  command.list("--cap-drop", cap_drop, "list", "Drop Linux capabilities");
  command.flag("--force", force, "Force update even if no changes require it");
  command.number("--canary", canary, "Update only this many tasks, until `promote` or `abort`");
  command.flag("--rollback", rollback, "Rollback to previous specification");
  for (size_t i = 0; i < files.size(); ++i) {
    const std::string noun(model::kFileKinds[i]->noun);
    files[i].declare(command, noun, "a " + noun, readable<parse_file_reference>);
  }
  generic_resources.declare(command, "generic-resource", "a generic resource, known by its kind",
                            readable<parse_generic_resource>);
}

Status edit_spec(const EditOptions& options, Json& spec) {
  SKEP_TRY(options.fields.apply(spec));
  change_pairs(spec, "Labels", options.labels);
  Json& task = spec["TaskTemplate"];
  SKEP_TRY(edit_container(options, task["ContainerSpec"]));
  SKEP_TRY(edit_placement(options, task));
  SKEP_TRY(edit_generic_resources(options.generic_resources, task));
  if (options.force) task["ForceUpdate"] = integer_at(task, "/ForceUpdate") + 1;
  return edit_ports(options.ports, spec);  // may invalidate the reference above
}

}  // namespace skep::cli
