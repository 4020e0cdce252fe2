// Preserves the difference between fields that a client set to an empty value and fields it
// omitted.
//
// Ansible and other tools compare what they sent with what they read back. A restart policy sent
// with "Window": 0 and returned without it looks changed, and is resent on every run. Specs don't
// distinguish 0 from absent, since nothing else needs to. So parsing records, by JSON pointer, the
// empty members that the tables would omit ("/UpdateConfig/Delay": "0"), and the Writer restores
// them. A list element's pointer contains its index, so reordering a list must move its records.
// "null" marks an omitted member for which the tables would print a default.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <utility>

#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/field_table.hpp"

namespace skep::docker_json {

void note_given(const Path& path, const Json& value) {
  std::string pointer;
  for (const Path* at = &path; at; at = at->parent) {
    if (at->given) {
      at->given->insert_or_assign(std::move(pointer), value.dump());
      return;
    }
    // An element of a list is named "[3]".
    std::string_view name = at->name;
    if (name.starts_with('[')) name = name.substr(1, name.size() - 2);
    pointer = "/" + std::string(name) + pointer;
  }
}

void reorder_mounts(model::ServiceSpec& spec, const std::vector<model::Mount>& wanted) {
  const std::vector<model::Mount> present = std::exchange(spec.task.container.mounts, wanted);
  const std::string prefix = "/TaskTemplate/ContainerSpec/Mounts/";
  std::map<std::string, std::string> moved;
  for (auto& [pointer, value] : std::exchange(spec.as_given, {})) {
    std::string place = pointer;
    size_t end = 0;
    if (pointer.starts_with(prefix)) {
      const size_t index = std::stoul(pointer.substr(prefix.size()), &end);
      const auto same = std::ranges::find(wanted, present.at(index).target, &model::Mount::target);
      place = prefix + std::to_string(same - wanted.begin()) + pointer.substr(prefix.size() + end);
    }
    moved.emplace(std::move(place), value);
  }
  spec.as_given = std::move(moved);
}

}  // namespace skep::docker_json
