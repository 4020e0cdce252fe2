// Translates a Compose file's volumes, bind mounts, configs and secrets into the deploy request.
//
// A bind mount with a relative path refers to files on the client, which no node has. So its files
// are sent as configs, and an empty folder becomes a volume. Such a mount is refused if the
// container may store data in it, because writes to a copy would be lost.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "compose/schema.hpp"
#include "compose/translator.hpp"
#include "core/base/base64.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"

namespace skep::compose {
namespace {

using EntryKind = Disk::Entry::Kind;

constexpr size_t kFolderFilesMax = 100;
constexpr size_t kPathInNameMax = 40;  // bytes; a config's whole name may have 64, a volume's 128

bool starts_with_any(const std::string& path, std::string_view prefixes) {
  return std::ranges::any_of(split(prefixes, ' '),
                             [&](const auto& prefix) { return path.starts_with(prefix); });
}

std::string extension_of(const std::string& path) {
  return path.substr(std::min(path.find_last_of("./"), path.size()));
}

// The path relative to the project's folder, such as "./conf/site.conf".
std::string in_project(const Translator& stack, const std::string& path) {
  const std::string relative = std::filesystem::path(path).lexically_relative(stack.project.folder);
  return relative == "." || relative.starts_with("..") ? relative : "./" + relative;
}

// Names the config or volume that replaces a bind mount of `path`. The name ends in a hash of the
// path, as in "app_conf-site-conf-1a2b3c". Existing volumes have such names, so never change the
// scheme.
std::string name_for_path(const Translator& stack, const std::string& path) {
  std::string name;
  for (const unsigned char c : in_project(stack, path)) {
    if (std::isalnum(c) || !name.empty()) name += std::isalnum(c) ? static_cast<char>(c) : '-';
  }
  return stack.scoped(name.substr(0, kPathInNameMax) + hash_suffix(in_project(stack, path)));
}

// Sets the data of a config or a secret. Empty data is not allowed, so it is sent as a template
// that expands to nothing.
void set_data(Json& file, const std::string& data) {
  file["Data"] = model::to_base64(data.empty() ? "{{\"\"}}" : data);
  if (data.empty()) file["Templating"]["Name"] = "golang";
}

// Gives the service a config or a secret at `target`. `object_type` is "Config" or "Secret".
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

class RelativeBind {
 public:
  RelativeBind(ServiceDraft& service, const Node& mount)
      : service_(service),
        stack_(service.stack),
        mount_(mount),
        source_(mount.take("source").text),
        target_(mount.take("target").text),
        shown_(in_project(stack_, source_)),
        writable_(!mount.take("read_only").is_true()) {}

  Status translate() {
    mount_.take("type");
    mount_.take("bind");
    SKEP_TRY_ASSIGN(Disk::Entry entry, stack_.disk.inspect(source_));
    std::erase_if(entry.names, [](const std::string& name) {
      return is_among(name, ".gitkeep .keep .gitignore");
    });
    const bool names_a_file = is_among(extension_of(source_),
                                       ".conf .cfg .cnf .ini .json .toml .xml .yaml .yml .env .sh "
                                       ".sql .py .js .php .pem .key .crt .db .txt /Caddyfile");
    if (entry.kind == EntryKind::missing &&
        (names_a_file || mount_["bind.create_host_path"].text == "false"))
      return fail(ErrorKind::invalid, shown_ + " doesn't exist; create it, or remove this mount");
    if (entry.kind == EntryKind::missing ||
        (entry.kind == EntryKind::folder && entry.names.empty()))
      return use_volume();
    if (entry.kind == EntryKind::folder) {
      if (writable_ && !is_only_read())
        return refuse("is a writable folder with files in it", "add :ro to send a copy, ");
      // The folder's bind mount is replaced by copies of its files, which are mounted on top of a
      // read-only tmpfs. The tmpfs hides the image's own files in that folder, as the bind mount
      // would. It also makes writes fail, which would otherwise be silently lost.
      add_mount(service_, "tmpfs", target_)["ReadOnly"] = true;
    }
    SKEP_TRY(send(source_, target_));
    service_.note(shown_ +
                  " is sent as a read-only copy; a deploy after an edit rolls the service");
    return {};
  }

 private:
  // Guesses whether the container only reads the bind-mounted folder, although the mount lacks :ro.
  // Compose files often omit :ro for settings, and for the source code that the service is built
  // from.
  bool is_only_read() const {
    const Node& context = service_.node["build.context"];
    return (context && (source_ == context.text || source_ == context.text + "/src")) ||
           starts_with_any(target_, "/etc/ /usr/local/etc/ /usr/share/nginx/ /docker-entrypoint");
  }

  Status refuse(const std::string& what, const std::string& first_way) const {
    return fail(ErrorKind::invalid, shown_ + " " + what + ", and the nodes don't have it; " +
                                        first_way +
                                        "use a named volume (`skep volume restore` fills it), or "
                                        "an absolute path and a placement constraint");
  }

  Status use_volume() {
    Json& json = add_mount(service_, "volume", target_);
    json["Source"] = name_for_path(stack_, source_);
    json["ReadOnly"] = !writable_;
    json["VolumeOptions"]["Labels"][model::kStackLabel] = stack_.project.name;
    json["VolumeOptions"]["Labels"][model::kStackFolderLabel] = shown_;
    service_.note(shown_ + " has no files here, so it becomes the volume " +
                  name_for_path(stack_, source_));
    for (const Node& other : stack_.project.tree["services"]) {
      for (const Node& inner : other["volumes"]) {
        if (inner["source"].text.starts_with(source_ + "/"))
          service_.note(in_project(stack_, inner["source"].text) +
                        " is a volume of its own, and isn't seen inside " + shown_);
      }
    }
    return {};
  }

  Status send(const std::string& path, const std::string& target) {
    for (const Node& other : service_.node["volumes"]) {
      if (&other != &mount_ && other["target"].text == target) return {};  // another mount hides it
    }
    if (++entries_ > kFolderFilesMax)
      return refuse("has more than 100 files and folders", "put them into the image, ");
    SKEP_TRY_ASSIGN(const Disk::Entry entry, stack_.disk.inspect(path));
    in_private_folder_ |= entry.kind == EntryKind::folder && (entry.mode & 01) == 0;
    for (const std::string& name : entry.names)
      SKEP_TRY(send(path + "/" + name, target + "/" + name));
    if (entry.kind == EntryKind::folder) return {};
    if (entry.kind != EntryKind::file) return refuse("has a socket, a device or a broken link", "");
    const Result<std::string> data = stack_.disk.read(path);
    if (!data && data.error().kind != ErrorKind::too_large) return fail(data.error());
    if (!data) return refuse("has a file over 1000 KiB", "put it into the image, ");
    if (writable_ && ((data->empty() && path == source_) || data->starts_with("SQLite format")))
      return refuse("looks like data that the program writes", "add :ro to send a copy, ");
    SKEP_TRY(stack_.budget.spend({}, 1, data->size()));
    // Send a file that looks confidential as a secret instead of a config, because the API lets
    // clients read a config's data.
    const bool is_private = (entry.mode & 04) == 0;
    const bool is_secret = is_private || in_private_folder_ || extension_of(path) == ".env" ||
                           path.find("/.env.") != path.npos ||
                           data->find("PRIVATE KEY-----") != data->npos;
    const std::string object_type = is_secret ? "Secret" : "Config",
                      name = name_for_path(stack_, path);
    if (stack_.sent_paths.insert(path).second) {
      Json& file = stack_.deploy[object_type + "s"].emplace_back();
      file["Name"] = name;
      set_data(file, *data);
    }
    // A world-readable file gets a fixed owner and mode. Otherwise deploying the same files from a
    // checkout with another owner or umask would change the service's spec, and so restart its
    // tasks.
    Json& file = add_reference(service_, object_type, name, target)["File"];
    file["Mode"] = is_private ? entry.mode & 0555 : (entry.mode & 0100) != 0 ? 0555 : 0444;
    file["UID"] = std::to_string(is_private ? entry.uid : 0);
    file["GID"] = std::to_string(is_private ? entry.gid : 0);
    return {};
  }

  ServiceDraft& service_;
  Translator& stack_;
  const Node& mount_;
  const std::string source_, target_, shown_;
  const bool writable_;
  size_t entries_ = 0;
  bool in_private_folder_ = false;  // send() has met a folder that other users can't enter
};

Status translate_mount(ServiceDraft& service, const Node& mount) {
  const std::string &type = mount["type"].text, &source = mount["source"].text;
  if (is_among(type, "npipe image"))
    return mount.at.refuse("there are no mounts of the type " + type + "; use a volume");
  if (mount["source"].was_relative) {
    const Status done = RelativeBind(service, mount).translate();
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
    service.note("stays on the first node where it starts with " + source +
                 "; a placement constraint chooses that node");
  } else if (type == "bind" && !is_placed &&
             !starts_with_any(source, "/etc/localtime /etc/timezone /proc /sys /lib/modules")) {
    service.note(source.ends_with("/docker.sock")
                     ? "gets the API of whichever node runs it; constrain it to node.role==manager "
                       "to see services"
                     : source +
                           " must exist on whichever node runs it; a placement constraint keeps it "
                           "with its data");
  }
  const Node* volume = service.stack.project.tree["volumes"].find(source);
  if (!volume || !is_among(type, "volume cluster")) return {};
  SKEP_TRY(service.stack.budget.spend_on_copy(mount.at, *volume));
  json["Source"] = volume->take("name").text;
  if (volume->take("external").is_true() || type == "cluster") return {};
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
  if (file["file"]) return stack.disk.read(file.take("file").text);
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
    const bool local = driver.is_null() || model::is_local({driver.value("Name", ""),
                                                            driver.value("Options", Variables())});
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
    return service.note(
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

// Whether the service mounts an external volume, which services of other stacks may use too.
bool mounts_external_volume(const Translator& stack, const Node& service) {
  return std::ranges::any_of(service["volumes"], [&](const Node& mount) {
    const Node* volume = stack.project.tree["volumes"].find(mount["source"].text);
    return volume && (*volume)["external"].is_true();
  });
}

}  // namespace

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
    const bool spread = std::ranges::all_of(volumes, is_per_replica) ||
                        (spec["Labels"][model::kWrittenForLabel] == "swarm" &&
                         (node["deploy.replicas"].amount > 1 || !may_be_shared || is_parted));
    if (volumes.empty() ||
        !spec["Labels"].emplace(std::string(model::kVolumesLabel), spread ? "pin" : "share").second)
      continue;
    stack
        .notes[spread ? "each replica stays with its volumes; each node has its own"
                      : "stays on the node that has its volumes, with all tasks that share them"]
        .insert(node.key);
    for (const std::string& volume : volumes) {
      if (!spread && !is_per_replica(volume)) sharing[volume].insert(node.key);
    }
    if (!spread && node["deploy.replicas"].amount > 1)
      stack.notes["all its replicas write to the same volumes, which a database doesn't survive"]
          .insert(node.key);
  }
  std::set<std::set<std::string>> noted;  // one volume is reason enough for the same services
  for (const auto& [volume, members] : sharing) {
    if (noted.insert(members).second) note_group(stack, members, "they share the volume " + volume);
  }
}

}  // namespace skep::compose
