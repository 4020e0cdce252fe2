// Prints Docker's JSON for `docker images` and `docker rmi`. Non-string image labels are left out.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/views/image_view.hpp"

#include <nlohmann/json.hpp>

#include "sdk/os/json.hpp"

namespace skep::api {

model::Labels image_labels(const agent::Image& image) {
  const nlohmann::json config = parse_json(image.config_json);
  model::Labels labels;
  if (!config.contains("Labels") || !config["Labels"].is_object()) return labels;
  for (const auto& item : config["Labels"].items()) {
    if (item.value().is_string()) labels[item.key()] = item.value().get<std::string>();
  }
  return labels;
}

nlohmann::ordered_json image_summary(const agent::Image& image) {
  using nlohmann::ordered_json;
  return {{"Id", image.id},
          {"ParentId", ""},
          {"RepoTags", ordered_json(image.tags)},
          {"RepoDigests", ordered_json(image.digests)},
          {"Created", image.created_at.unix_ns / 1'000'000'000},
          {"Size", image.size},
          {"SharedSize", -1},
          {"Labels", ordered_json(image_labels(image))},
          {"Containers", -1}};
}

void add_removal(const agent::ImageRemoval& removal, nlohmann::ordered_json& list) {
  for (const std::string& name : removal.untagged) list.emplace_back()["Untagged"] = name;
  for (const std::string& id : removal.deleted) list.emplace_back()["Deleted"] = id;
}

}  // namespace skep::api
