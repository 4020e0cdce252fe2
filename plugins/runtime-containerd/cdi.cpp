// Reads CDI files with libyaml, which also parses JSON, and applies their edits.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/cdi.hpp"

#include <yaml.h>

#include <filesystem>
#include <map>
#include <set>

#include "runtime-containerd/oci_spec.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::containerd {
namespace {

using sdk::Failure;
using sdk::json;

// Converts a node of a document. All scalars become strings.
json json_of_yaml(yaml_document_t& document, const yaml_node_t* node, int depth) {
  constexpr int kDepthMax = 16;  // an alias can make a cycle
  if (!node || depth > kDepthMax) return {};
  const auto child = [&](int index) {
    return json_of_yaml(document, yaml_document_get_node(&document, index), depth + 1);
  };
  json value;
  if (node->type == YAML_SCALAR_NODE) {
    const std::string text(reinterpret_cast<const char*>(node->data.scalar.value),
                           node->data.scalar.length);
    if (text != "null" || node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) value = text;
  } else if (node->type == YAML_SEQUENCE_NODE) {
    for (auto* item = node->data.sequence.items.start; item != node->data.sequence.items.top;
         ++item)
      value.push_back(child(*item));
  } else {
    for (auto* pair = node->data.mapping.pairs.start; pair != node->data.mapping.pairs.top;
         ++pair) {
      const json key = child(pair->key), field = child(pair->value);
      if (key.is_string() && !field.is_null()) value[key.get<std::string>()] = field;
    }
  }
  return value;
}

// Null if the file isn't YAML.
json read_cdi_file(const std::filesystem::path& path) {
  const std::string text = os::read_file(path).value_or("");
  yaml_parser_t parser;
  yaml_document_t document;
  if (!yaml_parser_initialize(&parser)) throw std::bad_alloc();
  yaml_parser_set_input_string(&parser, reinterpret_cast<const unsigned char*>(text.data()),
                               text.size());
  json value;
  if (yaml_parser_load(&parser, &document)) {
    value = json_of_yaml(document, yaml_document_get_root_node(&document), 0);
    yaml_document_delete(&document);
  }
  yaml_parser_delete(&parser);
  return value;
}

struct CdiDevice {
  std::string file;
  json own_edits, common_edits;  // the latter are those of its whole file
};

// The devices by name. A later folder's file replaces an earlier one's device.
std::map<std::string, CdiDevice> read_cdi_devices(std::string& problem) {
  std::map<std::string, CdiDevice> devices;
  for (const char* folder : {"/etc/cdi", "/var/run/cdi"}) {
    std::error_code missing;
    for (std::filesystem::directory_iterator at(folder, missing), end; !missing && at != end;
         at.increment(missing)) {
      const std::filesystem::path path = at->path();
      if (path.extension() != ".yaml" && path.extension() != ".json") continue;
      try {
        const json file = read_cdi_file(path);
        for (const json& device : file.at("devices")) {
          devices[file.at("kind").get<std::string>() + "=" + device.at("name").get<std::string>()] =
              {path, device.at("containerEdits"), file.value("containerEdits", json::object())};
        }
      } catch (const json::exception&) {
        problem = path.string() + " isn't a valid CDI file";
      }
    }
  }
  return devices;
}

void apply_cdi_edits(const json& edits, json& spec) {
  for (const auto& [key, value] : edits.items()) {
    static const std::set<std::string> known = {"env", "deviceNodes", "mounts", "hooks",
                                                "additionalGids"};
    if (!known.contains(key))
      throw Failure(SKEP_E_INVALID, "the CDI edit " + key + " isn't implemented");
  }
  for (const std::string& variable : text_list(edits, "env")) {
    const std::string name = variable.substr(0, variable.find('=') + 1);
    std::erase_if(spec["process"]["env"].get_ref<json::array_t&>(),
                  [&](const json& old) { return old.get<std::string>().starts_with(name); });
    spec["process"]["env"].push_back(variable);
  }
  for (const json& node : edits.value("deviceNodes", json::array())) {
    const std::string path = node.at("path");
    add_device(node.value("hostPath", path), path, node.value("permissions", "rwm"), spec["linux"]);
  }
  for (const json& mount : edits.value("mounts", json::array())) {
    spec["mounts"].push_back(oci_mount(mount.at("containerPath"),
                                       mount.value("type", "bind").c_str(), mount.at("hostPath"),
                                       text_list(mount, "options")));
  }
  for (json hook : edits.value("hooks", json::array())) {
    const std::string stage = hook.at("hookName");
    hook.erase("hookName");
    if (hook.contains("timeout"))
      hook["timeout"] = parse_json(hook["timeout"].get<std::string>()).get<int>();
    spec["hooks"][stage].push_back(std::move(hook));
  }
  for (const std::string& group : text_list(edits, "additionalGids"))
    spec["process"]["user"]["additionalGids"].push_back(parse_json(group).get<uint32_t>());
}

}  // namespace

CdiInventory list_cdi_devices() {
  CdiInventory inventory;
  for (const auto& device : read_cdi_devices(inventory.problem))
    inventory.names.push_back(device.first);
  return inventory;
}

void add_cdi_devices(const std::vector<std::string>& names, json& spec) {
  if (names.empty()) return;
  std::string problem;
  const std::map<std::string, CdiDevice> devices = read_cdi_devices(problem);
  std::set<std::string> files;
  for (const std::string& name : names) {
    const auto device = devices.find(name);
    if (device == devices.end())
      throw Failure(SKEP_E_INVALID, "this node has no CDI device " + name + "; see /etc/cdi there");
    try {
      if (files.insert(device->second.file).second)
        apply_cdi_edits(device->second.common_edits, spec);
      apply_cdi_edits(device->second.own_edits, spec);
    } catch (const json::exception& error) {
      throw Failure(SKEP_E_INVALID,
                    device->second.file + " isn't a valid CDI file: " + error.what());
    }
  }
}

}  // namespace skep::containerd
