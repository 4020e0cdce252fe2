// Finds a project's files, and merges them with those that they extend and include.
// SPDX-License-Identifier: Apache-2.0
#include "compose/load.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "compose/complete.hpp"
#include "compose/schema.hpp"
#include "compose/yaml.hpp"
#include "core/model/mounts.hpp"

namespace skep::compose {
namespace {

using Path = std::filesystem::path;

// The key by which a list's entries are merged: an entry replaces an earlier entry with the same
// key.
std::string identity_in(const Node& list, const Node& entry) {
  const std::string& target = entry[entry["target"] ? "target" : "source"].text;
  if (is_among(list.key, "volumes devices configs secrets"))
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

// Merges `over` into `base`. The tags !reset and !override stay in the result, because a service
// that extends another may still have to override a service of an earlier file.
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

// Removes the nodes with the tag !reset, and repeated entries of lists.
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
    for (const std::string& file : options_.env_files) env_files.push_back(scope.resolve(file));
    SKEP_TRY_ASSIGN(files, choose_files(scope, env_files));
    if (files[0] != "-") scope.folder = Path(files[0]).parent_path();
    SKEP_TRY(read_variables(env_files, scope));
    SKEP_TRY_ASSIGN(project.name, choose_name(files, scope));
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

  // Adds the variables of the env files to the scope. A variable that is already set keeps its
  // value.
  Status read_variables(std::vector<std::string> files, Scope& scope) {
    Variables found;
    if (options_.env_text) {
      SKEP_TRY(parse_env_file("variables", *options_.env_text, EnvFormat::usual, scope, found));
    } else if (files.empty()) {
      SKEP_TRY_ASSIGN(const std::string usual, first_file(scope.folder, ".env"));
      if (!usual.empty()) files = {usual};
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
      if (listed != scope.variables.end() && !listed->second.empty())
        files = split(listed->second, ':');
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

  // Reads each file once, since it may be a pipe.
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

  // Pushes a file or a service onto trail_, and refuses cycles and deep nesting. The caller pops
  // it.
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

  // An included project has its own folder and variables.
  Result<Node> read_included(const Node& entry, Scope scope) {
    std::vector<std::string> files, env_files;
    for (const Node& path : entry["path"]) files.push_back(path.text);
    for (const Node& path : entry["env_file"]) env_files.push_back(path.text);
    if (files.empty()) return entry.at.refuse("an include needs a path");
    scope.folder = entry["project_directory"] ? Path(entry["project_directory"].text)
                                              : Path(files[0]).parent_path();
    SKEP_TRY(read_variables(env_files, scope));
    return read_project(files, scope, entry.at);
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
  Variables texts_;                 // by path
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

Result<Project> load(const LoadOptions& options, const Disk& disk) {
  return Loader(options, disk).run();
}

}  // namespace skep::compose
