// Translates a Compose file's volumes, bind mounts, configs and secrets into the deploy request.
// relative_binds.cpp handles the bind mounts of the project's own files.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <nlohmann/json.hpp>

#include "compose/schema.hpp"
#include "compose/translator.hpp"
#include "core/base/base64.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"

namespace skep::compose {
namespace {

// People put these on a volume, where they would do nothing.
constexpr std::string_view kServiceLabelsAboutData =
    "skep.standby skep.volumes skep.volume-overlap";

Status translate_mount(ServiceDraft& service, const Node& mount) {
  const std::string &type = mount["type"].text, &source = mount["source"].text;
  if (is_among(type, "npipe image"))
    return mount.at.refuse("there are no mounts of the type " + type + "; use a volume");
  if (mount.was_misspelt && !mount["read_only"]) {
    service.stack.unmet(mount, mount["target"].text +
                                   " would be writable, because its option is unknown; write :ro, "
                                   ":ro,z or :rw");
  }
  if (mount["source"].was_relative) {
    const Status done = translate_relative_bind(service, mount);
    return done ? done : mount.at.refuse(done.error().message);
  }
  Json& json = service.container["Mounts"].emplace_back();
  write_fields(kMountFields, mount, json);
  for (const auto& [word, flag] : kRecursions) {
    if (mount.take("bind.recursive").text == word) json["BindOptions"][flag] = true;
  }
  const bool is_placed = service.node["deploy.placement.constraints"] ||
                         service.node["deploy.mode"].text.starts_with("global");
  const bool is_data = !mount["read_only"].is_true() && !model::is_machine_path(source);
  if (type == "bind" && !is_placed && is_data) {
    service.stack
        .notes
            ["must exist on a node, and the services that mount it stay there; if several nodes "
             "have it, a placement constraint chooses one"]
        .insert(source);
  } else if (type == "bind" && !is_placed && source.ends_with("/docker.sock")) {
    service.note(
        "gets the API of whichever node runs it; constrain it to node.role==manager to see "
        "services");
  } else if (type == "bind" && !is_placed &&
             !starts_with_any(source, "/etc/localtime /etc/timezone /proc /sys /lib/modules")) {
    service.stack.notes["must exist on whichever node runs the service"].insert(source);
  }
  if (type == "volume" && source.empty()) {
    for (const Node& label : mount.take("volume.labels"))
      json["VolumeOptions"]["Labels"][label.key] = label.text;
  }
  const Node* volume = service.stack.project.tree["volumes"].find(source);
  if (!volume || !is_among(type, "volume cluster")) return {};
  SKEP_TRY(service.stack.budget.spend_on_copy(mount.at, *volume));
  json["Source"] = volume->take("name").text;
  if (volume->take("external").is_true() && type == "volume") {
    Json& known = service.stack.deploy["ExternalVolumes"];
    if (std::count(known.begin(), known.end(), json["Source"]) == 0) known += json["Source"];
    return {};
  }
  if (type == "cluster") return {};
  for (const Node& label : (*volume)["labels"]) {
    if (is_among(label.key, kServiceLabelsAboutData) || label.key.starts_with("skep.standby."))
      return label.at.refuse(
          label.key + " belongs in the deploy.labels of the service that mounts this volume");
  }
  write_fields(kVolumeFields, *volume, json["VolumeOptions"]);
  for (const Node& label : mount.take("volume.labels"))
    json["VolumeOptions"]["Labels"][label.key] = label.text;
  json["VolumeOptions"]["Labels"][model::kStackLabel] = service.stack.project.name;
  return {};
}

// Translates an entry of `tmpfs`, such as "/run:size=1m,mode=755,exec".
Status translate_tmpfs(ServiceDraft& service, const Node& entry) {
  const std::vector<std::string> parts = split(entry.text, ':');
  Json& json = add_mount(service, "tmpfs", parts[0]);
  std::set<std::string> no_warnings;
  const Scope scope{{}, "/", service.stack.budget, no_warnings};
  for (const std::string& option : split(parts.size() > 1 ? parts[1] : "rw", ',')) {
    const std::vector<std::string> pair = split(option, '=');
    if (is_among(pair[0], "size mode")) {
      Node value{Node::Kind::text, pair.back(), entry.at, pair[0]};
      SKEP_TRY(decode(value, pair[0], scope));
      json["TmpfsOptions"][pair[0] == "size" ? "SizeBytes" : "Mode"] = *value.amount;
    } else if (option == "exec") {
      json["TmpfsOptions"]["Options"][0][0] = option;
    } else if (option == "ro") {
      json["ReadOnly"] = true;
    } else if (!is_among(option, "rw noexec nosuid nodev")) {  // the defaults
      service.note("the tmpfs option " + option + " is ignored");
    }
  }
  return {};
}

Result<std::string> data_of(const Translator& stack, const Node& file) {
  if (file["driver"])
    return fail(ErrorKind::invalid, "secrets have no drivers here; use a file or a variable");
  if (file["content"]) return file.take("content").text;
  if (file["file"]) {
    SKEP_TRY(check_stays_inside(stack.disk, stack.project.folder, file["file"].text));
    return stack.disk.read(file.take("file").text);
  }
  if (!file["environment"])
    return fail(ErrorKind::invalid, file.key + " needs a file, an environment or external: true");
  const auto found = stack.project.variables.find(file.take("environment").text);
  if (found != stack.project.variables.end())
    return refuse_ciphertext(file.at, found->second).map([&] { return found->second; });
  return fail(ErrorKind::invalid, "the variable " + file["environment"].text +
                                      " needs a value; set it in the environment or in .env");
}

}  // namespace

bool starts_with_any(const std::string& path, std::string_view prefixes) {
  return std::ranges::any_of(split(prefixes, ' '),
                             [&](const auto& prefix) { return path.starts_with(prefix); });
}

void set_data(Json& file, const std::string& data) {
  file["Data"] = model::to_base64(data.empty() ? "{{\"\"}}" : data);
  if (data.empty()) file["Templating"]["Name"] = "golang";
}

Json& add_reference(ServiceDraft& service, const std::string& object_type, const std::string& name,
                    const std::string& target) {
  Json& reference = service.container[object_type + "s"].emplace_back();
  reference[object_type + "Name"] = name;
  reference["File"] = Json::parse(R"({"UID":"0","GID":"0","Mode":292})");
  reference["File"]["Name"] = target;
  return reference;
}

Json& add_mount(ServiceDraft& service, const char* type, const std::string& target) {
  Json& mount = service.container["Mounts"].emplace_back();
  mount["Type"] = type;
  mount["Target"] = target;
  return mount;
}

Status translate_mounts(ServiceDraft& service) {
  const Node& node = service.node;
  for (const Node& mount : node["volumes"]) SKEP_TRY(translate_mount(service, mount));
  for (const Node& entry : node.take("tmpfs")) SKEP_TRY(translate_tmpfs(service, entry));
  const auto is_shm = [](const Json& mount) { return mount["Target"] == "/dev/shm"; };
  if (const Json& mounts = value_at(service.container, "/Mounts");
      node["shm_size"] && std::none_of(mounts.begin(), mounts.end(), is_shm))
    add_mount(service, "tmpfs", "/dev/shm")["TmpfsOptions"]["SizeBytes"] =
        *node.take("shm_size").amount;
  for (const auto& [section, object_type] : kFileSections) {
    for (const Node& use : node[section]) {
      const Node& file = *service.stack.project.tree[section].find(use.take("source").text);
      Json& reference = add_reference(service, object_type, file.take("name").text, file.key);
      write_fields(kReferenceFields, use, reference);
      // If the secret has the default target /run/secrets/NAME, send only NAME, as Docker's client
      // does.
      if (reference.contains("SecretName") && use["target"].text == "/run/secrets/" + file.key)
        reference["File"]["Name"] = file.key;
    }
  }
  return {};
}

Status translate_files(Translator& stack) {
  for (const auto& [section, object_type] : kFileSections) {
    for (const Node& file : stack.project.tree[section]) {
      const bool is_mounted = file["name"].taken;  // else only a build uses it
      file.take("name");
      if (file.take("external").is_true() || !is_mounted) continue;
      const Result<std::string> data = data_of(stack, file);
      if (!data) return file.at.refuse(data.error().message);
      SKEP_TRY(stack.budget.spend(file.at, 1, data->size()));
      Json& json = stack.deploy[object_type + std::string("s")].emplace_back();
      write_fields(kFileFields, file, json);
      set_data(json, *data);
    }
  }
  return {};
}

}  // namespace skep::compose
