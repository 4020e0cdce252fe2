// Translates a Compose service's keys for its process and privileges into the API's ContainerSpec.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <nlohmann/json.hpp>

#include "compose/translator.hpp"
#include "core/base/base64.hpp"
#include "core/base/text_file.hpp"
#include "core/rules/host_grants.hpp"

namespace skep::compose {
namespace {

// Escapes "{{" unless the text looks like a Swarm template. skep would expand {{...}}, but in a
// file written for `docker compose` the braces are meant for the container's program.
std::string without_foreign_template(const std::string& text) {
  for (const char* own : {".Node.", ".Task.", ".Service.", "{{\"", "{{ \"", "{{`"}) {
    if (text.find(own) != text.npos) return text;
  }
  return replace_all(text, "{{", "{{\"{{\"}}");
}

// The capabilities in a list, spelled and sorted as by Docker's client.
std::set<std::string> capabilities_in(const Node& list) {
  std::set<std::string> names;
  for (const Node& entry : list) {
    std::string name;
    for (const unsigned char c : entry.text) name += static_cast<char>(std::toupper(c));
    if (name == "ALL") return {name};
    names.insert(name.starts_with("CAP_") ? name : "CAP_" + name);
  }
  return names;
}

Status translate_security_option(ServiceDraft& service, const Node& option) {
  const size_t separator = option.text.find_first_of(":=");
  const std::string name = option.text.substr(0, separator);
  const std::string value =
      separator == option.text.npos ? "true" : option.text.substr(separator + 1);
  const auto* label_part = std::ranges::find_if(kSelinuxParts, [&](const auto& part) {
    return value.starts_with(part.first + std::string(":"));
  });
  Json& privileges = service.container["Privileges"];
  if (name == "no-new-privileges") {
    privileges["NoNewPrivileges"] = value != "false";
  } else if (name == "apparmor") {
    if (!is_among(value, "unconfined docker-default"))
      return option.at.refuse("a service has the default AppArmor profile, or apparmor=unconfined");
    privileges["AppArmor"]["Mode"] = value == "unconfined" ? "disabled" : "default";
  } else if (name == "seccomp" && is_among(value, "unconfined builtin")) {
    privileges["Seccomp"]["Mode"] = value == "builtin" ? "default" : value;
  } else if (name == "seccomp") {
    const bool is_inline = value.find("\"defaultAction\"") != value.npos;  // as an export has it
    const std::string folder = value.starts_with('/') ? "" : service.stack.project.folder + "/";
    const Result<std::string> profile =
        is_inline ? value
                  : service.stack.disk.read(folder + value).and_then([&](const std::string& bytes) {
                      return model::text_of_file(value, bytes);
                    });
    if (!profile) return option.at.refuse(profile.error().message);
    privileges["Seccomp"]["Mode"] = "custom";
    privileges["Seccomp"]["Profile"] = model::to_base64(*profile);
  } else if (name == "label" && value == "disable") {
    privileges["SELinuxContext"]["Disable"] = true;
  } else if (name == "label" && label_part != std::end(kSelinuxParts)) {
    privileges["SELinuxContext"][label_part->second] = value.substr(value.find(':') + 1);
  } else if (is_among(name, "systempaths unmask writable-cgroups disable credentialspec") ||
             option.text == "label=nested") {
    return {};  // each would only lift a restriction
  } else {
    service.stack.unmet(option,
                        "the security option " + option.text +
                            " is unknown, so it would protect nothing; correct or remove it");
  }
  option.taken = true;
  return {};
}

// Adds the CDI names for an entry of `gpus`, or of the reserved `devices`.
Status add_reserved_devices(const Node& entry, std::vector<std::string>& devices) {
  std::vector<std::string> ids;
  for (const Node& id : entry["device_ids"]) ids.push_back(id.text);
  const std::string& given = entry.is_scalar() ? entry.text : entry["count"].text;
  const std::optional<int64_t> count = given.empty()    ? (ids.empty() ? -1 : 0)
                                       : given == "all" ? -1
                                                        : model::parse_number<int64_t>(given);
  if (!count) return entry.at.refuse("the count of devices must be a number or all");
  if (std::ranges::count(entry["capabilities"], "tpu", &Node::text) > 0 || entry["options"])
    return entry.at.refuse("name such a device by CDI, under devices, as in vendor.com/class=name");
  const auto names = model::cdi_names(entry["driver"].text, *count, ids);
  if (!names) return entry.at.refuse(names.error().message);
  devices.insert(devices.end(), names->begin(), names->end());
  return {};
}

Status translate_grants(ServiceDraft& service) {
  const Node& node = service.node;
  for (const char* key : {"pid", "ipc"}) {
    if (node[key].text.find(':') != std::string::npos)
      return node[key].at.refuse(
          "tasks can't share this namespace; run both programs in one container");
  }
  const auto grant = [&](std::string_view label, const std::string& value,
                         const std::string& name) {
    service.label(label, value);
    service.note("runs only on nodes whose services_may_use has \"" + name + "\"");
  };
  std::vector<std::string> devices;
  for (Node device : node.take("devices")) {
    if (const std::string& name = device["source"].text; model::is_cdi_name(name)) {
      devices.push_back(name);
      continue;
    }
    device.fill("target", device["source"].text);
    device.fill("permissions", "rwm");
    devices.push_back(
        join({device["source"].text, device["target"].text, device["permissions"].text}, ":"));
  }
  for (const char* key : {"gpus", "deploy.resources.reservations.devices"}) {
    const Node& asked = node.take(key);
    if (asked.is_scalar()) SKEP_TRY(add_reserved_devices(asked, devices));
    for (const Node& entry : asked) SKEP_TRY(add_reserved_devices(entry, devices));
  }
  if (!devices.empty()) grant(model::kDeviceLabel, join(devices, ","), "devices");
  if (node.take("privileged").is_true()) grant(model::kPrivilegedLabel, "true", "privileged");
  if (node["pid"].text == "host") grant(model::kPidLabel, node.take("pid").text, "host-pid");
  return {};
}

}  // namespace

Status translate_container(ServiceDraft& service) {
  const Node& node = service.node;
  Json& container = service.container;
  write_fields(kContainerFields, node, container);
  // An empty `entrypoint` should clear the image's entrypoint, but the API can't express that. To
  // get the same effect, send `command` as the entrypoint.
  if (const Node& entrypoint = node["entrypoint"];
      entrypoint && (container["Command"].empty() || container["Command"] == Json::array({""}))) {
    if (node["command"].children.empty())
      return entrypoint.at.refuse("an empty entrypoint needs a command");
    container["Command"] = to_json(node["command"], Amounts::decoded);
    container.erase("Args");
  }
  if (node.take("healthcheck.disable").is_true())
    container["Healthcheck"]["Test"] = Json::array({"NONE"});
  std::set<std::string> environment;
  for (const Node& variable : node.take("environment"))
    environment.insert(variable.key +
                       (variable ? "=" + without_foreign_template(variable.text) : ""));
  if (!environment.empty()) container["Env"] = environment;
  for (const Node& host : node.take("extra_hosts")) {
    const std::vector<std::string> parts = split(host.text, '=');
    container["Hosts"] += parts.back() + " " + parts.front();
  }
  std::vector<Node> limits = node.take("ulimits").children;
  std::ranges::sort(limits, {}, &Node::key);
  for (const Node& limit : limits) {
    if (!limit["soft"] || !limit["hard"])
      return limit.at.refuse("a ulimit needs a number, or soft and hard");
    Json& entry = container["Ulimits"].emplace_back();
    entry["Name"] = limit.key;
    write_fields(kUlimitFields, limit, entry);
  }
  std::set<std::string> dropped = capabilities_in(node["cap_drop"]);
  for (const std::string& name : capabilities_in(node["cap_add"])) dropped.erase(name);
  if (node["cap_add"]) container["CapabilityAdd"] = capabilities_in(node["cap_add"]);
  if (node["cap_drop"]) container["CapabilityDrop"] = dropped;
  for (const Node& option : node["security_opt"])
    SKEP_TRY(translate_security_option(service, option));
  if (const Node& users = node["userns_mode"]; !users.text.empty() && users.text != "host") {
    service.stack.unmet(users,
                        "a task gets no user namespace, so its root would be the node's; remove "
                        "userns_mode, and set `user`");
  }
  return translate_grants(service);
}

}  // namespace skep::compose
