// Finds where two task templates differ by comparing the JSON that the field table prints for them.
//
// The comparison is semantic. Defaults are filled in on both sides first, and null, absent and
// empty are equal, because clients use them interchangeably. New table rows are compared
// automatically.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/model/image_reference.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

std::string below(const std::string& path, const std::string& key) {
  return path.empty() ? key : path + "." + key;
}

// Whether this member is equivalent to an absent one. An empty string isn't: table rows omit
// theirs, so it must be a label without a value.
bool means_nothing(const Json& member) {
  if (member.is_string()) return false;
  return member.is_object() ? std::ranges::all_of(member, means_nothing) : is_empty_value(member);
}

std::optional<std::string> first_difference(const Json& before, const Json& after,
                                            const std::string& path) {
  if (before.is_object() && after.is_object()) {
    for (const auto& item : before.items()) {
      const std::string inner = below(path, item.key());
      const auto other = after.find(item.key());
      if (other == after.end()) {
        if (!means_nothing(item.value())) return inner;
      } else if (auto found = first_difference(item.value(), *other, inner)) {
        return found;
      }
    }
    for (const auto& item : after.items()) {
      if (before.contains(item.key()) || means_nothing(item.value())) continue;
      return below(path, item.key());
    }
    return std::nullopt;
  }
  if (is_empty_value(before) && is_empty_value(after)) return std::nullopt;
  return before == after ? std::nullopt : std::optional<std::string>(path);
}

Json normalised(const model::TaskSpec& task) {
  model::ServiceSpec spec;
  spec.task = task;
  spec = with_defaults(std::move(spec));
  if (spec.task.placement) spec.task.placement->constraints.clear();
  // Clients abbreviate names differently, and one may send back what another stored.
  spec.task.container.image = model::full_image_name(spec.task.container.image);
  // Docker's CLI sorts the mounts on every service update.
  std::ranges::sort(spec.task.container.mounts, {}, &model::Mount::target);
  for (const model::FileKind* kind : model::kFileKinds) {  // and lists these in any order
    std::ranges::sort(spec.task.container.*kind->references, {}, &model::FileReference::target);
  }
  if (spec.task.runtime == "container") spec.task.runtime.clear();
  if (spec.task.container.isolation == "default") spec.task.container.isolation.clear();
  return Json::parse(value_text(spec.task));
}

}  // namespace

std::optional<std::string> first_template_difference(const model::TaskSpec& before,
                                                     const model::TaskSpec& after) {
  return first_difference(normalised(before), normalised(after), "TaskTemplate");
}

}  // namespace skep::docker_json
