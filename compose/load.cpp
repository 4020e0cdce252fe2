// Loads a Compose project: finds its files, merges them with the files named by `extends` and
// `include`, and fills in the defaults.
// SPDX-License-Identifier: Apache-2.0
#include "compose/load.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "compose/schema.hpp"
#include "compose/yaml.hpp"
#include "core/rules/mounts.hpp"

namespace skep::compose {
namespace {

// --- completing a project
//
// The last steps of loading, which need all of a project's files merged. Pure; any thread.

constexpr size_t kNameLengthMax = 255;

tl::unexpected<Error> undefined(const Position& at, const std::string& name, const Node& tree,
                                const std::string& section) {
  std::vector<std::string> known;
  for (const Node& one : tree[section]) known.push_back(one.key);
  return at.refuse("'" + name + "' isn't defined under the top-level key " + section +
                   suggestion(name, known));
}

// Reads a service's env files. `files` names the Compose key that lists them, such as "env_file".
// `into` names the map that receives their variables, such as "environment". Entries already in
// that map win.
Status read_env_files(Node& service, const char* files, const char* into, const Scope& scope,
                      const Disk& disk) {
  if (!service.find(files)) return {};
  Variables found;
  for (const Node& own : service[into]) {
    if (own) found[own.key] = own.text;
  }
  // In a file's ${NAME}, the service's own value comes before those of the files, as in Compose.
  Scope with_own{found, scope.folder, scope.budget, scope.warnings};
  for (const auto& [name, value] : scope.variables) with_own.variables[name] = value;
  for (const Node& file : service.erase(files)) {
    const std::string& path = file["path"].text;
    const Result<Disk::Entry> entry = disk.inspect(path);
    if (entry && entry->kind == Disk::Entry::Kind::missing && file["required"].text == "false")
      continue;
    const Result<std::string> text =
        check_stays_inside(disk, scope.folder, path).and_then([&] { return disk.read(path); });
    if (!text) return file.at.refuse(text.error().message);
    SKEP_TRY(scope.budget.spend(file.at, 1, text->size()));
    SKEP_TRY(parse_env_file(path, *text,
                            file["format"].text == "raw" ? EnvFormat::raw : EnvFormat::usual,
                            with_own, found));
    if (found.size() > kChildrenMax) return file.at.refuse("this has too many entries");
  }
  for (const auto& [name, value] : found) {
    Node& map = service.member(into);
    if (!map.find(name)) map.member(name) = {Node::Kind::text, value, service.at, name};
  }
  return {};
}

// The services whose mounts or namespaces `service` uses.
std::vector<std::string> services_shared_with(const Node& service) {
  std::vector<std::string> names;
  for (const Node& entry : service["volumes_from"]) {
    if (!entry.text.starts_with("container:")) names.push_back(split(entry.text, ':')[0]);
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
    const Node mode = service.erase("network_mode");
    // Ignoring these modes would let out traffic that was meant for a VPN, or for nobody.
    if (mode.text == "none" || mode.text.find(':') != mode.text.npos)
      return mode.at.refuse("network_mode and networks exclude each other");
    scope.warnings.insert(mode.at.say("beside networks, network_mode is ignored as in Swarm"));
  }
  if (Node scale = service.erase("scale")) {
    Node& replicas = service.member("deploy").member("replicas");
    if (replicas && replicas.amount != scale.amount)
      return scale.at.refuse("scale and deploy.replicas differ; keep only one of them");
    scale.key = replicas.key;
    scale.was_scale = true;
    replicas = std::move(scale);
  }
  std::vector<std::string> implied = services_shared_with(service);
  for (const Node& link : service["links"]) implied.push_back(split(link.text, ':')[0]);
  for (const std::string& name : implied) service.member("depends_on").member(name);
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

// Removes the entries that no service uses from a top-level section, such as "volumes", and sets
// the `name` of the rest. Fails if a service uses an undefined entry.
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

// Whether the service can run without that dependency. `docker stack` ignores `depends_on` and
// `links`, so files for Swarm name services of other stacks there, and even have cycles.
bool only_orders(const Node& service, const Node& dependency) {
  return dependency["condition"].text == "service_started" &&
         std::ranges::count(services_shared_with(service), dependency.key) == 0;
}

// Searches depth-first for cycles and unknown names in depends_on, and drops those that it can.
// `done` has the services from which no cycle can be reached.
Status check_dependencies(Project& project, Node& service, std::vector<std::string>& trail,
                          std::set<std::string>& done) {
  if (done.contains(service.key)) return {};
  trail.push_back(service.key);
  std::vector<std::string> dropped;
  for (const Node& dependency : service["depends_on"]) {
    const std::string& name = dependency.key;
    if (std::ranges::count(trail, name) > 0) {
      if (!only_orders(service, dependency))
        return dependency.at.refuse("depends_on has a cycle: " + join(trail, " -> ") + " -> " +
                                    name + "; remove one of these dependencies");
      project.warnings.insert(dependency.at.say("depends_on has a cycle, so " + service.key +
                                                " doesn't wait for " + name));
      dropped.push_back(name);
    } else if (Node* other = project.tree.member("services").find(name)) {
      SKEP_TRY(check_dependencies(project, *other, trail, done));
    } else if (dependency["required"].is_true()) {
      if (std::ranges::count(project.inactive, name) > 0)
        return dependency.at.refuse(service.key + " depends on " + name +
                                    ", whose profile is off; add --profile");
      if (!only_orders(service, dependency))
        return undefined(dependency.at, name, project.tree, "services");
      project.warnings.insert(dependency.at.say(name + " isn't in this file, so " + service.key +
                                                " doesn't wait for it"));
    }
  }
  for (const std::string& name : dropped) service.member("depends_on").erase(name);
  trail.pop_back();
  done.insert(service.key);
  return {};
}

// Fills each entry of `environment` and `build.args` that has no value from the variable of the
// same name. Errors: invalid, if the project exceeds its size limit.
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

// Drops the services of inactive profiles and unused top-level entries, adds env files and the
// defaults that `docker compose config` prints, and checks all references. Errors: invalid.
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
    for (const Node& variable : service["environment"])
      SKEP_TRY(refuse_ciphertext(variable.at, variable.text));
  }
  for (const char* section : {"networks", "volumes", "configs", "secrets"})
    SKEP_TRY(keep_used(project, section));
  std::vector<std::string> trail;
  std::set<std::string> done;
  for (Node& service : tree.member("services").children)
    SKEP_TRY(check_dependencies(project, service, trail, done));
  return {};
}

// --- finding and merging files

using Path = std::filesystem::path;

// The key by which a list's entries are merged: an entry replaces an earlier entry with the same
// key.
std::string identity_in(const Node& list, const Node& entry) {
  const std::string& target = entry[entry["target"] ? "target" : "source"].text;
  if (is_among(list.key, "volumes devices configs secrets") &&
      (list.key != "devices" || !target.empty()))  // reserved devices have none
    return model::clean_path(
        (list.key == "secrets" && !target.starts_with('/') ? "/run/secrets/" : "") + target);
  if (list.key == "ports")
    return join({entry["host_ip"].text, entry["published"].text, target, entry["protocol"].text},
                " ");
  if (entry["subnet"]) return entry["subnet"].text;
  return to_json(entry, Amounts::as_written).dump(-1, ' ', false, Json::error_handler_t::replace);
}

bool is_command(const Node& node) {
  return node.kind == Node::Kind::list && is_among(node.key, "command entrypoint test");
}

// Merges `over` into `base`. The YAML tags !reset and !override are kept in the result, because a
// service may be merged twice: first into the service that it `extends`, and then into its
// definition in an earlier file.
Status merge(Node& base, Node over) {
  const bool other_driver = over.key == "logging" && base["driver"] && over["driver"] &&
                            base["driver"].text != over["driver"].text;
  if (over.tag != Node::Tag::none || is_command(base) || base.children.empty() || other_driver ||
      (over && base.kind != over.kind)) {
    base = std::move(over);
    return {};
  }
  for (Node& child : over.children) {
    if (Node* same = base.find(child.key)) {
      SKEP_TRY(merge(*same, std::move(child)));
    } else {
      base.children.push_back(std::move(child));
    }
  }
  return base.children.size() > kChildrenMax ? over.at.refuse("this has too many entries")
                                             : Status();
}

// Cleans up the tree after merging: removes duplicate list entries, and every node tagged !reset.
void finish_merges(Node& node) {
  std::map<std::string, size_t> places;
  for (Node& child : std::exchange(node.children, {})) {
    if (child.tag == Node::Tag::reset) continue;
    finish_merges(child);
    size_t place = node.children.size();
    if (node.kind == Node::Kind::list && !is_command(node))
      place = places.emplace(identity_in(node, child), place).first->second;
    node.children.resize(std::max(node.children.size(), place + 1));
    node.children[place] = std::move(child);
  }
}

// Turns a folder's name into a project name, as Compose does.
std::string project_name(const std::string& text) {
  std::string name;
  for (const unsigned char c : text) {
    if (std::isalnum(c) || (!name.empty() && (c == '-' || c == '_')))
      name += static_cast<char>(std::tolower(c));
  }
  return name;
}

class Loader {
 public:
  Loader(const LoadOptions& options, const Disk& disk) : options_(options), disk_(disk) {}

  Result<Project> run() {
    Project project;
    Scope scope{options_.variables, options_.folder, budget_, project.warnings};
    std::vector<std::string> env_files, files;
    for (const std::string& file : options_.env_files.empty()
                                       ? split(setting("COMPOSE_ENV_FILES"), ',')
                                       : options_.env_files) {
      if (!file.empty()) env_files.push_back(scope.resolve(file));
    }
    SKEP_TRY_ASSIGN(files, choose_files(scope, env_files));
    if (files[0] != "-") scope.folder = Path(files[0]).parent_path();
    SKEP_TRY(read_variables(env_files, scope));
    SKEP_TRY_ASSIGN(project.name, choose_name(files, scope));
    if (options_.reads_name_only) return project;
    scope.variables["COMPOSE_PROJECT_NAME"] = project.name;
    SKEP_TRY_ASSIGN(project.tree, read_project(files, scope, {}));
    project.folder = scope.folder;
    project.variables = scope.variables;
    const std::vector<std::string> profiles =
        options_.profiles.empty()
            ? split(replace_all(scope.variables["COMPOSE_PROFILES"].substr(0, Disk::kFileBytesMax),
                                " ", ""),
                    ',')
            : options_.profiles;
    SKEP_TRY(complete(project, profiles, scope, disk_));
    return project;
  }

 private:
  // One of Compose's settings that choose the env files, and so can't be in them.
  std::string setting(const std::string& name) const {
    const auto found = options_.variables.find(name);
    return found == options_.variables.end() ? "" : found->second;
  }

  std::string shown(const std::string& path) const {
    if (path == "-") return "input";
    return path.starts_with(options_.folder + "/") ? path.substr(options_.folder.size() + 1) : path;
  }

  // Looks for each name in `folder`. Returns the path of the first file found, or "".
  Result<std::string> first_file(const Path& folder, std::string_view names) const {
    for (const std::string& name : split(names, ' ')) {
      SKEP_TRY_ASSIGN(const Disk::Entry entry, disk_.inspect(folder / name));
      if (entry.kind == Disk::Entry::Kind::file) return (folder / name).string();
    }
    return std::string();
  }

  // Reads the env files, and adds their variables to those that `scope` provides for ${NAME}
  // substitution. A variable that is already set keeps its value.
  Status read_variables(std::vector<std::string> files, Scope& scope) {
    const std::string disabled = model::lower_case(setting("COMPOSE_DISABLE_ENV_FILE"));
    const bool wants_dot_env = disabled.empty() || is_among(disabled, "0 f false");
    if (!wants_dot_env && !is_among(disabled, "1 t true"))
      return fail(ErrorKind::invalid, "COMPOSE_DISABLE_ENV_FILE must be true or false");
    Variables found;
    if (options_.env_text) {
      SKEP_TRY(parse_env_file("variables", *options_.env_text, EnvFormat::usual, scope, found));
    } else if (files.empty() && wants_dot_env) {
      SKEP_TRY_ASSIGN(const std::string usual, first_file(scope.folder, ".env"));
      if (!usual.empty()) {
        SKEP_TRY(check_stays_inside(disk_, scope.folder, usual));
        files = {usual};
      }
    }
    for (const std::string& file : files) {
      SKEP_TRY_ASSIGN(const std::string text, text_of(file));
      SKEP_TRY(parse_env_file(shown(file), text, EnvFormat::usual, scope, found));
    }
    scope.variables.merge(found);
    return {};
  }

  Result<std::vector<std::string>> choose_files(Scope& scope,
                                                const std::vector<std::string>& env_files) {
    std::vector<std::string> files = options_.files;
    if (files.empty()) {
      SKEP_TRY(read_variables(env_files, scope));
      const auto listed = scope.variables.find("COMPOSE_FILE");
      const auto separator = scope.variables.find("COMPOSE_PATH_SEPARATOR");
      const bool is_usual = separator == scope.variables.end() || separator->second.empty();
      if (listed != scope.variables.end() && !listed->second.empty())
        files = split(replace_all(listed->second, is_usual ? ":" : separator->second, "\n"), '\n');
    }
    for (std::string& file : files) file = file == "-" ? file : scope.resolve(file);
    for (Path folder = scope.folder; files.empty(); folder = folder.parent_path()) {
      constexpr std::string_view kNames =
          "compose.yaml compose.yml docker-compose.yml docker-compose.yaml";
      SKEP_TRY_ASSIGN(const std::string first, first_file(folder, kNames));
      SKEP_TRY_ASSIGN(const std::string second,
                      first_file(folder, replace_all(kNames, ".y", ".override.y")));
      if (!first.empty()) files = {first, second};
      if (files.empty() && !folder.has_relative_path())
        return fail(ErrorKind::not_found,
                    "there is no compose.yaml here or above; name a file with -c");
    }
    std::erase(files, "");
    return files;
  }

  // Chooses the project's name. This precedes loading, because files may use the name as a
  // variable.
  Result<std::string> choose_name(const std::vector<std::string>& files, Scope& scope) {
    if (!options_.name.empty()) return options_.name;
    if (std::string set = scope.variables["COMPOSE_PROJECT_NAME"]; !set.empty()) return set;
    std::string name = Path(scope.folder).filename();
    for (const std::string& file : files) {
      Budget own;
      SKEP_TRY_ASSIGN(const std::string text, text_of(file));
      SKEP_TRY_ASSIGN(std::vector<Node> documents, parse_yaml(shown(file), text, own));
      for (Node& document : documents) {
        Node given = document.erase("name");
        SKEP_TRY(interpolate(given, scope));
        if (!given.text.empty()) name = given.text;
      }
    }
    if (project_name(name).empty()) return fail(ErrorKind::invalid, "the stack needs a name");
    return project_name(name);
  }

  // Returns a file's text. It is cached, because the file may be a pipe that can't be read twice.
  Result<std::string> text_of(const std::string& path) {
    if (path == "-") return options_.input;
    if (!texts_.contains(path)) {
      SKEP_TRY_ASSIGN(texts_[path], disk_.read(path));
    }
    SKEP_TRY(budget_.spend({}, 1, texts_[path].size()));
    return texts_[path];
  }

  // Reads and decodes a file's documents. `from` is the place that names the file, for errors.
  Result<std::vector<Node>> read_file(const std::string& path, const Scope& scope,
                                      const Position& from) {
    const Result<std::string> text = text_of(path);
    if (!text) return from.refuse(text.error().message);
    SKEP_TRY_ASSIGN(std::vector<Node> documents, parse_yaml(shown(path), *text, budget_));
    std::erase_if(documents, [](const Node& document) { return !document; });
    for (Node& document : documents) {
      if (document.kind != Node::Kind::map)
        return document.at.refuse("expected a map with `services:`");
      SKEP_TRY(interpolate(document, scope));
      SKEP_TRY(decode(document, "project", scope));
    }
    return documents;
  }

  // Pushes `step` onto trail_, the stack of files and services that are being loaded. Fails if
  // `step` is already there (a cycle), or if the stack gets too deep. The caller must pop `step`.
  Status enter(const std::string& step, const Position& at) {
    const bool again = std::ranges::count(trail_, step) > 0;
    trail_.push_back(step);
    if (again) return at.refuse("this is a cycle: " + join(trail_, " -> "));
    return trail_.size() > kDepthMax ? at.refuse("this is nested too deeply") : Status();
  }

  // Resolves the `extends` of a service, which is part of `document`.
  Status extend(Node& service, const Node& document, const Scope& scope) {
    const Node extends = service.erase("extends");
    if (!extends) return {};
    SKEP_TRY(enter(service.key + " in " + *service.at.file, extends.at));
    Node other;
    if (const Node& file = extends["file"]) {
      Scope there = scope;
      there.folder = Path(file.text).parent_path();
      SKEP_TRY_ASSIGN(std::vector<Node> documents, read_file(file.text, there, file.at));
      for (Node& one : documents) SKEP_TRY(merge(other, std::move(one)));
    }
    const Node& source = extends["file"] ? other : document;
    const Node* original = source["services"].find(extends["service"].text);
    if (!original)
      return extends.at.refuse("there is no service '" + extends["service"].text + "' to extend");
    SKEP_TRY(budget_.spend_on_copy(extends.at, *original));
    Node base = *original;
    SKEP_TRY(extend(base, source, scope));
    for (Node& own : service.children) SKEP_TRY(merge(base.member(own.key), own));
    service.children = std::move(base.children);
    trail_.pop_back();
    return {};
  }

  // Loads the project that an entry of `include` names, with its own folder and variables.
  Result<Node> read_included(const Node& entry, Scope scope) {
    std::vector<std::string> files, env_files;
    for (const Node& path : entry["path"]) files.push_back(path.text);
    for (const Node& path : entry["env_file"]) env_files.push_back(path.text);
    if (files.empty()) return entry.at.refuse("an include needs a path");
    scope.folder = entry["project_directory"] ? Path(entry["project_directory"].text)
                                              : Path(files[0]).parent_path();
    SKEP_TRY(read_variables(env_files, scope));
    SKEP_TRY_ASSIGN(Node project, read_project(files, scope, entry.at));
    for (Node& service : project.member("services").children) {
      if (service["build"]) service.member("build").fill("context", scope.folder);
    }
    return project;
  }

  Result<Node> read_project(const std::vector<std::string>& files, const Scope& scope,
                            const Position& from) {
    Node project;
    for (const std::string& file : files) {
      SKEP_TRY(enter(shown(file), from));
      SKEP_TRY_ASSIGN(const std::vector<Node> documents, read_file(file, scope, from));
      for (const Node& document : documents) {
        Node own = document;
        for (const Node& entry : own.erase("include")) {
          SKEP_TRY_ASSIGN(Node included, read_included(entry, scope));
          SKEP_TRY(merge(project, std::move(included)));
        }
        for (Node& service : own.member("services").children)
          SKEP_TRY(extend(service, document, scope));
        SKEP_TRY(merge(project, std::move(own)));
      }
      trail_.pop_back();
    }
    finish_merges(project);
    SKEP_TRY(inherit_variables(project, scope));
    return project;
  }

  const LoadOptions& options_;
  const Disk& disk_;
  Budget budget_;
  Variables texts_;                 // the files' contents, by path
  std::vector<std::string> trail_;  // the files and services that led here
};

}  // namespace

Result<Disk::Entry> NoDisk::inspect(const std::string& path) const {
  return fail(read(path).error());
}

Result<std::string> NoDisk::read(const std::string& path) const {
  return fail(ErrorKind::invalid,
              "this needs " + (path == "/" ? "its folder" : Path(path).filename().string()) +
                  " from your machine; run `skep stack deploy` in the file's folder");
}

Status check_stays_inside(const Disk& disk, const std::string& folder, const std::string& path) {
  const auto is_inside = [](const std::string& inner, const std::string& outer) {
    return (inner + "/").starts_with(outer == "/" ? outer : outer + "/");
  };
  if (!is_inside(path, folder)) return {};
  SKEP_TRY_ASSIGN(const Disk::Entry entry, disk.inspect(path));
  if (entry.real_path.empty() || entry.real_path == path) return {};
  SKEP_TRY_ASSIGN(const Disk::Entry top, disk.inspect(folder));
  if (is_inside(entry.real_path, top.real_path.empty() ? folder : top.real_path)) return {};
  return fail(ErrorKind::invalid,
              path + " is a link out of the project, to " + entry.real_path +
                  "; if you mean to send that, name it by its own path, as in ../PATH");
}

Result<Project> load(const LoadOptions& options, const Disk& disk) {
  return Loader(options, disk).run();
}

}  // namespace skep::compose
