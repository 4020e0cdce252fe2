// Exports a stack as a Compose file, mapping API fields to Compose keys by the tables in
// fields.hpp. Most `skep.*` labels stay labels, since they have the same effect in a Compose file.
// SPDX-License-Identifier: Apache-2.0
#include "compose/export.hpp"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "compose/fields.hpp"
#include "compose/variables.hpp"
#include "compose/yaml.hpp"
#include "core/base/base64.hpp"
#include "core/model/label_settings.hpp"
#include "core/model/stack.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"

namespace skep::compose {
namespace {

// Removes the labels that a deploy adds, and then `labels` itself if it is empty.
void drop_own_labels(Json& object) {
  if (!object.contains("labels")) return;
  for (const char* own : {model::kStackLabel, model::kOriginalNameLabel, model::kStackImageLabel})
    object["labels"].erase(own);
  if (object["labels"].empty()) object.erase("labels");
}

// Converts the API's network attachment `use` to an entry of a service's `networks`. The driver
// options for a fixed IP address and a fixed MAC become the keys ipv4_address and mac_address.
void export_attachment(Json use, Json& out) {
  const auto move_option = [&](const char* option, const char* key) {
    if (!use["DriverOpts"].contains(option)) return;
    out[key] = use["DriverOpts"][option];
    use["DriverOpts"].erase(option);
  };
  move_option(model::kAddressOption, "ipv4_address");
  move_option(model::kMacOption, "mac_address");
  read_fields(kAttachmentFields, use, out);
}

class Exporter {
 public:
  Exporter(const std::string& name, const Json& objects) : name_(name), objects_(objects) {}

  Json run() {
    std::map<std::string, Json> services;
    for (const Json& service : objects_.at("services"))
      names_.insert(service.at("Spec").at("Name").get<std::string>());
    for (const Json& service : objects_.at("services"))
      services[key_of(service["Spec"]["Name"])] = export_service(service["Spec"]);
    Json file;
    file["name"] = name_;
    file["services"] = services;
    file.update(sections_);
    return file;
  }

 private:
  std::string key_of(const std::string& name) const {
    return name.starts_with(name_ + "_") ? name.substr(name_.size() + 1) : name;
  }

  // Adds `object` to a top-level section of the Compose file, such as "networks", and returns its
  // key there. It is marked `external` unless it has this stack's label.
  std::string define(const char* section, const std::string& name, Json object) {
    const bool own = value_at(object, std::string("/labels/") + model::kStackLabel) == name_;
    const bool scoped = own && key_of(name) != name;
    const std::string key = scoped ? key_of(name) : "external-" + name;
    if (!own) (object = Json())["external"] = true;
    drop_own_labels(object);
    object["name"] = name;
    if (scoped) object.erase("name");
    sections_[section][key] = std::move(object);
    return key;
  }

  std::string define_network(const std::string& id) {
    for (const Json& network : objects_.at("networks")) {
      if (network.at("Id") != id) continue;
      Json object;
      read_fields(kNetworkFields, network, object);
      const Json& driver = value_at(network, "/Driver");
      const bool is_overlay = !driver.is_string() || driver == model::kOverlayDriver;
      if (!is_overlay) object["driver"] = driver;
      // A subnet that the cluster has allocated is left out, so that a copy of the stack gets another.
      for (const Json& subnet : value_at(network, is_overlay ? "/ChosenSubnets" : "/IPAM/Config"))
        read_fields(kSubnetFields, subnet, object["ipam"]["config"].emplace_back());
      for (const auto& option : value_at(network, "/Options").items()) {
        if (!option.key().ends_with("vxlanid_list"))
          object["driver_opts"][option.key()] = option.value();
      }
      return define("networks", network.at("Name"), object);
    }
    return define("networks", id, {});  // "host" or "bridge"
  }

  std::string define_file(const char* section, const std::string& name) {
    for (const Json& file : value_at(objects_, std::string("/") + section)) {
      const Json& spec = file.at("Spec");
      if (spec.at("Name") != name) continue;
      Json object;
      read_fields(kFileFields, spec, object);
      object["content"] = model::from_base64(spec.value("Data", "")).value_or("");
      if (object["content"] != "" && to_yaml(object))
        return define(section, spec.at("Labels").value(model::kOriginalNameLabel, name), object);
    }
    return define(section, name, {});
  }

  void export_storage(const Json& container, Json& out) {
    for (const Json& mount : value_at(container, "/Mounts")) {
      Json entry, volume;
      read_fields(kMountFields, mount, entry);
      if (Json flags = value_at(mount, "/TmpfsOptions/Options");
          flags[0][0] == "exec") {  // only the short form of a tmpfs has this option
        const Json& options = mount["TmpfsOptions"];
        out["tmpfs"] += fmt::format("{}:exec,size={},mode={:o}", mount.value("Target", ""),
                                    options.value("SizeBytes", 0LL), options.value("Mode", 0U));
        continue;
      }
      for (const auto& [word, flag] : kRecursions) {
        if (value_at(mount, std::string("/BindOptions/") + flag) == true)
          entry["bind"]["recursive"] = word;
      }
      read_fields(kVolumeFields, value_at(mount, "/VolumeOptions"), volume);
      if (!entry.contains("source") && volume.contains("labels"))
        entry["volume"]["labels"] = volume["labels"];
      if (!volume.is_null())
        volume["labels"][model::kStackLabel] = name_;  // with options, the volume isn't external
      if (entry["type"] == "volume" && entry.contains("source"))
        entry["source"] = define("volumes", entry["source"], volume);
      out["volumes"] += entry;
    }
    for (const auto& [section, object_type] : kFileSections) {
      for (const Json& reference : value_at(container, std::string("/") + object_type + "s")) {
        Json& entry = out[section].emplace_back();
        entry["source"] = define_file(section, reference.at(object_type + std::string("Name")));
        read_fields(kReferenceFields, reference, entry);
      }
    }
  }

  static void export_process(const Json& container, Json& out) {
    read_fields(kContainerFields, container, out);
    if (!value_at(container, "/Env").empty()) out["environment"] = container["Env"];
    for (const Json& host : value_at(container, "/Hosts")) {
      const std::vector<std::string> words = split(host.get<std::string>(), ' ');
      for (size_t i = 1; i < words.size(); ++i) out["extra_hosts"] += words[i] + "=" + words[0];
    }
    for (const Json& limit : value_at(container, "/Ulimits"))
      read_fields(kUlimitFields, limit, out["ulimits"][limit.value("Name", "")]);
    const auto option = [&](const std::string& pointer, const Json& value, const char* text) {
      if (value_at(container, "/Privileges" + pointer) == value) out["security_opt"] += text;
    };
    option("/NoNewPrivileges", true, "no-new-privileges");
    option("/Seccomp/Mode", "unconfined", "seccomp=unconfined");
    if (const Json& profile = value_at(container, "/Privileges/Seccomp/Profile"); !profile.empty())
      out["security_opt"] +=
          "seccomp=" + model::from_base64(profile.get<std::string>()).value_or("");
    option("/AppArmor/Mode", "disabled", "apparmor=unconfined");
    option("/SELinuxContext/Disable", true, "label=disable");
    for (const auto& [part, field] : kSelinuxParts) {
      const Json& name = value_at(container, std::string("/Privileges/SELinuxContext/") + field);
      if (!name.empty())
        out["security_opt"] += fmt::format("label={}:{}", part, name.get<std::string>());
    }
    Json labels = container.value("Labels", Json::object());
    if (const std::string name = labels.value(model::kContainerNameLabel, ""); !name.empty())
      out["container_name"] = name;
    labels.erase(std::string(model::kContainerNameLabel));
    out["labels"] = labels;
    drop_own_labels(out);
  }

  // Turns the label skep.depends-on into `depends_on`. The label stays if it names a service of
  // another stack.
  void export_dependencies(Json& labels, Json& out) const {
    Json dependencies;
    for (const std::string& entry :
         split(labels.value(std::string(model::kDependsOnLabel), ""), ',')) {
      const std::vector<std::string> parts = split(entry + ":started", ':');
      if (!names_.contains(parts[0])) return;
      for (const auto& [word, own] : kConditions) {
        if (parts[1] == own) dependencies[key_of(parts[0])]["condition"] = word;
      }
    }
    labels.erase(std::string(model::kDependsOnLabel));
    out["depends_on"] = dependencies;
  }

  Json export_service(const Json& spec) {
    const Json &task = spec.at("TaskTemplate"), &container = task.at("ContainerSpec");
    Json out, labels = spec.at("Labels");
    out["image"] = container.at("Image");
    export_process(container, out);
    export_dependencies(labels, out);
    const std::string owner = labels.value(std::string(model::kNetworkOfLabel), "");
    if (names_.contains(owner)) {
      out["network_mode"] = "service:" + key_of(owner);
      labels.erase(std::string(model::kNetworkOfLabel));
    }
    for (const Json& port : value_at(spec, "/EndpointSpec/Ports"))
      read_fields(kPortFields, port, out["ports"].emplace_back());
    for (const Json& use : value_at(task, "/Networks"))
      export_attachment(use, out["networks"][define_network(use.at("Target"))]);
    export_storage(container, out);
    read_fields(kTaskFields, task, out);
    if (const Json& swap = value_at(task, "/Resources/SwapBytes"); swap.is_number())
      out["memswap_limit"] =
          swap < 0 ? -1
                   : swap.get<int64_t>() +
                         value_at(task, "/Resources/Limits/MemoryBytes").get<int64_t>();
    for (const auto& [list, fields] : kTaskLists) {
      for (const Json& entry : value_at(task, list.pointer))
        read_fields(fields, entry,
                    out[Json::json_pointer("/" + replace_all(list.key, ".", "/"))].emplace_back());
    }
    for (const auto& label : value_at(out, "/labels").items()) {
      if (labels.value(label.key(), Json()) == label.value()) labels.erase(label.key());
    }
    Json& deploy = out["deploy"];
    for (const auto& [word, field] : kModes) {
      if (spec.at("Mode").contains(field)) deploy["mode"] = word;
    }
    constexpr Field kRest[] = {{"replicas", "/Mode/Replicated/Replicas"},
                               {"replicas", "/Mode/ReplicatedJob/TotalCompletions"},
                               {"endpoint_mode", "/EndpointSpec/Mode"}};
    read_fields(kRest, spec, deploy);
    for (const auto& [key, field] : kUpdateKeys) {
      if (spec.contains(field)) read_fields(kUpdateFields, spec[field], deploy[key]);
    }
    deploy["labels"] = labels;
    drop_own_labels(deploy);
    return out;
  }

  const std::string& name_;
  const Json& objects_;
  std::set<std::string> names_;  // of the stack's services
  Json sections_ = Json::object();
};

}  // namespace

Result<std::string> export_stack(const std::string& name, const Json& objects) {
  try {
    return to_yaml(escape_variables(Exporter(name, objects).run()));
  } catch (const Json::exception& wrong) {
    return fail(ErrorKind::invalid,
                std::string("unexpected answer from the daemon: ") + wrong.what());
  }
}

}  // namespace skep::compose
