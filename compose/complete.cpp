// The defaults are those that `docker compose config` prints.
// SPDX-License-Identifier: Apache-2.0
#include "compose/complete.hpp"

#include <algorithm>

#include "compose/schema.hpp"
#include "core/model/mounts.hpp"

namespace skep::compose {
namespace {

constexpr size_t kNameLengthMax = 255;

tl::unexpected<Error> undefined(const Position& at, const std::string& name, const Node& tree,
                                const std::string& section) {
  std::vector<std::string> known;
  for (const Node& one : tree[section]) known.push_back(one.key);
  return at.refuse("'" + name + "' isn't defined under the top-level key " + section +
                   suggestion(name, known));
}

// Reads the files that the service lists under the key `files`, and adds their variables to its map
// `into`. Entries that the map already has win.
Status read_env_files(Node& service, const char* files, const char* into, const Scope& scope,
                      const Disk& disk) {
  Variables found;
  for (const Node& own : service[into]) {
    if (own) found[own.key] = own.text;
  }
  for (const Node& file : service.erase(files)) {
    const std::string& path = file["path"].text;
    const Result<Disk::Entry> entry = disk.inspect(path);
    if (entry && entry->kind == Disk::Entry::Kind::missing && file["required"].text == "false")
      continue;
    const Result<std::string> text = disk.read(path);
    if (!text) return file.at.refuse(text.error().message);
    SKEP_TRY(scope.budget.spend(file.at, 1, text->size()));
    SKEP_TRY(parse_env_file(path, *text,
                            file["format"].text == "raw" ? EnvFormat::raw : EnvFormat::usual, scope,
                            found));
    if (found.size() > kChildrenMax) return file.at.refuse("this has too many entries");
  }
  for (const auto& [name, value] : found) {
    Node& map = service.member(into);
    if (!map.find(name)) map.member(name) = {Node::Kind::text, value, service.at, name};
  }
  return {};
}

// The services that this service depends on through links, volumes_from or a shared namespace.
std::vector<std::string> implied_dependencies(const Node& service) {
  std::vector<std::string> names;
  for (const char* key : {"links", "volumes_from"}) {
    for (const Node& entry : service[key]) {
      if (!entry.text.starts_with("container:")) names.push_back(split(entry.text, ':')[0]);
    }
  }
  for (const char* key : {"network_mode", "ipc", "pid"}) {
    if (service[key].text.starts_with("service:"))
      names.push_back(split(service[key].text, ':')[1]);
  }
  return names;
}

Status add_defaults(Node& service, const Scope& scope) {
  if (service["image"].text.empty() && !service["build"] && !service["provider"])
    return service.at.refuse("service " + service.key + " needs an image or a build");
  if (service["build"]) {
    service.member("build").fill("context", scope.folder);
    if (!service["build.dockerfile_inline"])
      service.member("build").fill("dockerfile", "Dockerfile");
  }
  if (service["networks"].children.empty()) {
    if (service["network_mode"].text.empty()) service.member("networks").member("default");
  } else if (!service["network_mode"].text.empty()) {
    return service["network_mode"].at.refuse("network_mode and networks exclude each other");
  }
  if (Node scale = service.erase("scale")) {
    Node& replicas = service.member("deploy").member("replicas");
    if (replicas && replicas.amount != scale.amount)
      return scale.at.refuse("scale and deploy.replicas differ");
    scale.key = replicas.key;
    scale.was_scale = true;
    replicas = std::move(scale);
  }
  for (const std::string& name : implied_dependencies(service))
    service.member("depends_on").member(name);
  for (Node& dependency : service.member("depends_on").children) {
    dependency.fill("condition", "service_started");
    dependency.fill("required", "true", Node::Kind::literal);
  }
  for (Node& mount : service.member("volumes").children) {
    if (!mount["type"] || mount["target"].text.empty())
      return mount.at.refuse("a mount needs a type and a target");
    std::string& target = mount.member("target").text;
    if (target.starts_with('/')) target = model::clean_path(target);
  }
  for (Node& secret : service.member("secrets").children)
    secret.fill("target", "/run/secrets/" + secret["source"].text);
  std::erase_if(service.children, [](const Node& field) { return !field; });
  return {};
}

// Removes the objects of a top-level section that no service uses, and gives the rest their names.
Status keep_used(Project& project, const std::string& section) {
  std::set<std::string> used;
  for (const Node& service : project.tree["services"]) {
    for (const Node* uses : {&service[section], &service["build"][section]}) {
      for (const Node& use : *uses) {
        const std::string& name = section == "networks" ? use.key : use["source"].text;
        const bool is_defined = project.tree[section].find(name) != nullptr;
        if (section == "volumes" && (name.empty() || use["type"].text != "volume") && !is_defined)
          continue;
        if (!is_defined) return undefined(use.at, name, project.tree, section);
        used.insert(name);
      }
    }
  }
  std::vector<Node>& objects = project.tree.member(section).children;
  std::erase_if(objects, [&](const Node& object) {
    if (used.contains(object.key)) return false;
    if (object.key != "default")
      project.warnings.insert(
          object.at.say("no service uses " + object.key + ", so it is left out"));
    return true;
  });
  for (Node& object : objects) {
    object.fill("name", (object["external"].is_true() ? "" : project.name + "_") + object.key);
    if (object["name"].text.size() > kNameLengthMax)
      return object.at.refuse("this name is too long");
  }
  if (objects.empty()) project.tree.erase(section);
  return {};
}

// Searches depth-first for cycles and unknown names in depends_on. `done` has the services from
// which no cycle can be reached.
Status check_dependencies(const Project& project, const Node& service,
                          std::vector<std::string>& trail, std::set<std::string>& done) {
  if (done.contains(service.key)) return {};
  trail.push_back(service.key);
  for (const Node& dependency : service["depends_on"]) {
    const std::string& name = dependency.key;
    if (std::ranges::count(trail, name) > 0)
      return dependency.at.refuse("depends_on has a cycle: " + join(trail, " -> ") + " -> " + name);
    if (const Node* other = project.tree["services"].find(name)) {
      SKEP_TRY(check_dependencies(project, *other, trail, done));
    } else if (dependency["required"].is_true()) {
      if (std::ranges::count(project.inactive, name) == 0)
        return undefined(dependency.at, name, project.tree, "services");
      return dependency.at.refuse(service.key + " depends on " + name +
                                  ", whose profile is off; add --profile");
    }
  }
  trail.pop_back();
  done.insert(service.key);
  return {};
}

}  // namespace

Status inherit_variables(Node& tree, const Scope& scope) {
  for (Node& service : tree.member("services").children) {
    Node* build = service.find("build");
    for (Node* map : {service.find("environment"), build ? build->find("args") : nullptr}) {
      if (!map) continue;
      for (Node& entry : map->children) {
        const auto found = scope.variables.find(entry.key);
        if (entry || found == scope.variables.end()) continue;
        entry = {Node::Kind::text, found->second, entry.at, entry.key};
        SKEP_TRY(scope.budget.spend_on_copy(entry.at, entry));
      }
    }
  }
  return {};
}

Status complete(Project& project, const std::vector<std::string>& profiles, const Scope& scope,
                const Disk& disk) {
  Node& tree = project.tree;
  if (project.name.size() > kNameLengthMax)
    return fail(ErrorKind::invalid, "the stack's name is too long");
  tree.erase("version");
  tree.erase("name");
  tree.children.insert(tree.begin(), {Node::Kind::text, project.name, tree.at, "name"});
  tree.member("networks").member("default");
  const std::set<std::string> active(profiles.begin(), profiles.end());
  std::erase_if(tree.member("services").children, [&](const Node& service) {
    bool on = service["profiles"].children.empty() || active.contains("*");
    for (const Node& profile : service["profiles"]) on = on || active.contains(profile.text);
    if (!on) project.inactive.push_back(service.key);
    return !on;
  });
  for (Node& service : tree.member("services").children) {
    if (service.key.size() > kNameLengthMax) return service.at.refuse("this name is too long");
    SKEP_TRY(read_env_files(service, "env_file", "environment", scope, disk));
    SKEP_TRY(read_env_files(service, "label_file", "labels", scope, disk));
    SKEP_TRY(add_defaults(service, scope));
  }
  for (const char* section : {"networks", "volumes", "configs", "secrets"})
    SKEP_TRY(keep_used(project, section));
  std::vector<std::string> trail;
  std::set<std::string> done;
  for (const Node& service : tree["services"])
    SKEP_TRY(check_dependencies(project, service, trail, done));
  return {};
}

}  // namespace skep::compose
