// `skep inspect NAME...`: finds a container, image, service etc. by name and prints it as JSON. The
// object types are tried in the same order as in docker.
// SPDX-License-Identifier: Apache-2.0
#include <array>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "core/base/text.hpp"

namespace skep::cli {
namespace {

struct Kind {
  std::string_view name;
  std::string_view before;
  std::string_view after;
  bool on_managers = false;
};

constexpr std::array<Kind, 9> kKinds = {{{"container", "/containers/", "/json"},
                                         {"image", "/images/", "/json"},
                                         {"network", "/networks/", ""},
                                         {"volume", "/volumes/", ""},
                                         {"service", "/services/", "?insertDefaults=true", true},
                                         {"task", "/tasks/", "", true},
                                         {"node", "/nodes/", "", true},
                                         {"secret", "/secrets/", "", true},
                                         {"config", "/configs/", "", true}}};

// Whether an error means that the daemon has no such object, or doesn't support its type.
bool means_absent(ErrorKind kind) {
  return kind == ErrorKind::not_found || kind == ErrorKind::unimplemented;
}

Result<Json> find(const Daemon& daemon, const std::string& name,
                  const std::optional<std::string>& type) {
  for (const Kind& kind : kKinds) {
    if (type && *type != kind.name) continue;
    Result<Json> object =
        daemon.get(std::string(kind.before) + url_escape(name) + std::string(kind.after));
    if (object) return object;
    const bool no_manager = kind.on_managers && object.error().reason == ErrorReason::not_a_manager;
    if (!type && (means_absent(object.error().kind) || no_manager)) continue;
    if (means_absent(object.error().kind)) break;
    return object;
  }
  std::string message = "Error: No such " + type.value_or("object") + ": " + name;
  if (type == "volume") {
    message +=
        "\nIt may be on another node: find it with `skep volume ls --all-nodes`, then use `skep "
        "--node NODE volume inspect`.";
  }
  return fail(ErrorKind::not_found, message);
}

struct InspectOptions {
  std::optional<std::string> format;
  std::optional<std::string> type;
};

Result<int> inspect(const InspectOptions& options, const Strings& names, const Daemon& daemon) {
  std::vector<Json> objects;
  std::string failures;
  for (const std::string& name : names) {
    Result<Json> object = find(daemon, name, options.type);
    if (object) {
      objects.push_back(std::move(*object));
    } else {
      model::append_item(failures, "\n", object.error().message);
    }
  }
  SKEP_TRY(print_objects(objects, options.format));
  if (!failures.empty()) return fail(ErrorKind::not_found, failures);
  return 0;
}

}  // namespace

void add_inspect_of(Command parent, std::string_view kind_word, const Daemon& daemon) {
  const std::string kind(kind_word);
  std::string word = kind;
  for (char& c : word) c = static_cast<char>(c - 32);
  const Command command =
      parent.command("inspect", "Display detailed information on one or more " + kind + "s",
                     word + " [" + word + "...]");
  InspectOptions& options = command.own<InspectOptions>();
  options.type = kind;
  command.text("-f,--format", options.format, "string", "Format output: 'json' or a Go template");
  command.run([&](const Strings& names) { return inspect(options, names, daemon); });
}

void add_inspect_commands(Command root, const Daemon& daemon) {
  const Command command =
      root.command("inspect", "Return low-level information on objects", "NAME|ID [NAME|ID...]");
  InspectOptions& options = command.own<InspectOptions>();
  command.text("-f,--format", options.format, "string", "Format output: 'json' or a Go template");
  command.text("--type", options.type, "string", "Only inspect objects of the given type");
  command.run([&](const Strings& names) { return inspect(options, names, daemon); });
}

}  // namespace skep::cli
