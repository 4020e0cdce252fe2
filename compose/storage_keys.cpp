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
#include "core/rules/project_folders.hpp"

namespace skep::compose {
namespace {

Status translate_mount(ServiceDraft& service, const Node& mount) {
  const std::string &type = mount["type"].text, &source = mount["source"].text;
  if (is_among(type, "npipe image"))
    return mount.at.refuse("there are no mounts of the type " + type + "; use a volume");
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
  if (type == "bind" && !is_placed && !mount["read_only"].is_true() &&
      model::is_data_path(source) && service.labels[model::kWrittenForLabel] == "machine") {
    service.stack
        .notes
            ["must exist on a node, and its service stays on the first node where it starts; "
             "a placement constraint chooses that node"]
        .insert(source);
  } else if (type == "bind" && !is_placed && source.ends_with("/docker.sock")) {
    service.note(
        "gets the API of whichever node runs it; constrain it to node.role==manager to see "
        "services");
  } else if (type == "bind" && !is_placed &&
             !starts_with_any(source, "/etc/localtime /etc/timezone /proc /sys /lib/modules")) {
    service.stack
        .notes
            ["must exist on whichever node runs the service; a placement constraint keeps it with "
             "its data"]
        .insert(source);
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
  if (found != stack.project.variables.end()) return found->second;
  return fail(ErrorKind::invalid, "the variable " + file["environment"].text +
                                      " needs a value; set it in the environment or in .env");
}

// Whether the name is a template that gives each replica a volume of its own.
bool is_per_replica(const std::string& volume) {
  return volume.find("{{") != volume.npos && volume.find(".Task.Slot") != volume.npos;
}

// The names of the local volumes that the spec's replicas should stay with. That leaves out the
// volumes of a global service, and names with any template other than the replica's number.
std::set<std::string> local_volumes_in(const Json& spec) {
  std::set<std::string> names;
  if (spec["Mode"].begin().key().starts_with("Global")) return names;
  for (const Json& mount : value_at(spec, "/TaskTemplate/ContainerSpec/Mounts")) {
    const Json& driver = value_at(mount, "/VolumeOptions/DriverConfig");
    const std::string name = mount.value("Source", "");
    const Json& labels = value_at(mount, "/VolumeOptions/Labels");
    model::VolumeDriverConfig config;
    if (!driver.is_null())
      config = {driver.value("Name", ""), driver.value("Options", Variables())};
    const bool local =
        model::storage_of(config, labels.is_null() ? Variables() : labels.get<Variables>()) ==
        model::Storage::local;
    if (mount["Type"] == "volume" && local && !name.empty() &&
        (name.find("{{") == name.npos || is_per_replica(name)))
      names.insert(name);
  }
  return names;
}

// Labels the service so that each task inherits the anonymous volumes of the task that it replaces,
// as in Compose. Jobs are skipped, because they have no next task. So are services with
// start-first, where two tasks would write at once. A service that was written for Swarm and has no
// named volumes also gets the volume policy "move". Swarm users expect such a service to move off a
// dead node, instead of waiting for the anonymous volumes there.
void keep_anonymous_volumes(ServiceDraft& service) {
  const std::string mode = service.spec["Mode"].begin().key(), label(model::kAnonymousVolumesLabel);
  if (mode.ends_with("Job") || service.labels.contains(label)) return;
  if (service.node["deploy.update_config.order"].text == "start-first" ||
      service.node["deploy.rollback_config.order"].text == "start-first") {
    return service.detail(
        "with start-first, each task gets new anonymous volumes; name those that hold data");
  }
  service.label(label, "keep");
  const Json& mounts = value_at(service.container, "/Mounts");
  const auto is_named = [](const Json& mount) {
    return mount["Type"] == "volume" && !mount.value("Source", "").empty();
  };
  if (mode == "Replicated" && service.labels[model::kWrittenForLabel] == "swarm" &&
      std::none_of(mounts.begin(), mounts.end(), is_named))
    service.label(model::kVolumesLabel, "move");
}

// The project's folders that the spec mounts as volumes: each volume's name, and whether it is observed.
std::map<std::string, bool> folders_in(const Json& spec) {
  std::map<std::string, bool> folders;
  for (const Json& mount : value_at(spec, "/TaskTemplate/ContainerSpec/Mounts")) {
    const Json& labels = value_at(mount, "/VolumeOptions/Labels");
    if (labels.contains(model::kStackFolderLabel))
      folders[mount["Source"]] = labels.contains(model::kStackObservedLabel);
  }
  return folders;
}

// Whether the service mounts an external volume, which services of other stacks may use too.
bool mounts_external_volume(const Translator& stack, const Node& service) {
  return std::ranges::any_of(service["volumes"], [&](const Node& mount) {
    const Node* volume = stack.project.tree["volumes"].find(mount["source"].text);
    return volume && (*volume)["external"].is_true();
  });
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
  keep_anonymous_volumes(service);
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

// Decides which services must run on the same node because they mount the same local volume. A
// service written for `docker compose` expects all tasks that mount a volume to see the same files,
// so those tasks are kept on one node. A service written for Docker Swarm expects each node to have
// its own volume of that name. Such a service is kept with the volume's other services only if it
// has a single replica and their placement constraints agree.
void place_with_volumes(Translator& stack) {
  std::map<std::string, std::set<Json>> constraints;  // by volume: its services' constraints
  for (const Json& spec : stack.deploy["Services"]) {
    const Json& own = value_at(spec, "/TaskTemplate/Placement/Constraints");
    for (const std::string& volume : local_volumes_in(spec)) {
      if (!own.empty()) constraints[volume].insert(own);
    }
  }
  std::map<std::string, std::set<std::string>> sharing;  // by volume: the services that share it
  auto next = stack.deploy["Services"].begin();
  for (const Node& node : stack.project.tree["services"]) {
    Json& spec = *next++;
    const std::set<std::string> volumes = local_volumes_in(spec);
    const bool may_be_shared =
        mounts_volume_of_another(stack, node) || mounts_external_volume(stack, node);
    const bool is_parted = std::ranges::any_of(
        volumes, [&](const std::string& name) { return constraints[name].size() > 1; });
    // The replicas that write to a project's folder share it, unless they also need separate volumes.
    const std::map<std::string, bool> folders = folders_in(spec);
    const bool is_single = !(node["deploy.replicas"].amount > 1);
    const bool shares_folders =
        folders.size() == volumes.size() && !node["deploy.placement.max_replicas_per_node"];
    const bool spread = std::ranges::all_of(volumes, is_per_replica) ||
                        (spec["Labels"][model::kWrittenForLabel] == "swarm" &&
                         (is_parted || (!shares_folders && (!is_single || !may_be_shared))));
    if (volumes.empty() ||
        !spec["Labels"].emplace(std::string(model::kVolumesLabel), spread ? "pin" : "share").second)
      continue;
    stack
        .details[spread ? "each replica stays with its volumes; each node has its own"
                        : "a volume is a folder on one node, so all tasks that mount it run there, "
                          "and wait if that node is down"]
        .insert(node.key);
    for (const std::string& volume : volumes) {
      if (!spread && !is_per_replica(volume)) sharing[volume].insert(node.key);
    }
    const auto is_observed = [&](const std::string& name) {
      return folders.contains(name) && folders.at(name);
    };
    if (!spread && !is_single) {
      stack
          .notes
              [std::ranges::all_of(volumes, is_observed)
                   ? "all its replicas run on one node, because its folders are writable; with :ro "
                     "they spread"
                   : "all its replicas write to the same volumes, which a database doesn't survive"]
          .insert(node.key);
    } else if (spread && !folders.empty() && (is_parted || !is_single)) {
      stack.notes["each node has its own copy of its writable folders"].insert(node.key);
    }
  }
  std::set<std::set<std::string>> noted;  // one volume is reason enough for the same services
  for (const auto& [volume, members] : sharing) {
    if (noted.insert(members).second) note_group(stack, members, "they share the volume " + volume);
  }
}

}  // namespace skep::compose
