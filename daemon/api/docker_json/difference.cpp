// Finds the fields in which two service specs differ, by printing both as JSON and comparing that.
//
// Defaults are filled in on both sides first. Null, absent and empty values count as equal, because
// clients use them interchangeably. A field that is added to a spec's JSON is compared without any
// change to this file.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/rules/image_reference.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

std::string below(const std::string& path, const std::string& key) {
  return path.empty() ? key : path + "." + key;
}

// Whether a field with this value means the same as an absent field. An empty string doesn't: empty
// string fields are never printed, so it must be the value of a label, and that label exists.
bool means_nothing(const Json& member) {
  if (member.is_string()) return false;
  return member.is_object() ? std::ranges::all_of(member, means_nothing) : is_empty_value(member);
}

void compare(const Json& before, const Json& after, const std::string& path,
             std::vector<Difference>& found) {
  if (before.is_object() && after.is_object()) {
    std::map<std::string_view, const Json*> added;  // an index, because Json::find() is linear
    for (const auto& [key, value] : after.get_ref<const Json::object_t&>()) added[key] = &value;
    for (const auto& item : before.items()) {
      const std::string inner = below(path, item.key());
      if (const auto other = added.extract(item.key())) {
        compare(item.value(), *other.mapped(), inner, found);
      } else if (!means_nothing(item.value())) {
        found.push_back({inner, document_text(item.value()), ""});
      }
    }
    for (const auto& item : after.items()) {
      if (added.contains(item.key()) && !means_nothing(item.value()))
        found.push_back({below(path, item.key()), "", document_text(item.value())});
    }
  } else if (nlohmann::json(before) != nlohmann::json(after) &&  // in any order of fields
             !(is_empty_value(before) && is_empty_value(after))) {
    found.push_back({path, document_text(before), document_text(after)});
  }
}

Json normalised(model::ServiceSpec spec) {
  spec.as_given.clear();
  spec = with_defaults(std::move(spec));
  if (!spec.task.placement) spec.task.placement.emplace();
  // Clients abbreviate image names differently, and may send back a name that another client
  // stored.
  spec.task.container.image = model::full_image_name(spec.task.container.image);
  // Docker's CLI sorts the mounts on every service update.
  std::ranges::sort(spec.task.container.mounts, {}, &model::Mount::target);
  for (const model::FileKind* kind : model::kFileKinds) {  // clients list files in any order
    std::ranges::sort(spec.task.container.*kind->references, {}, &model::FileReference::target);
  }
  if (spec.task.runtime == "container") spec.task.runtime.clear();
  if (spec.task.container.isolation == "default") spec.task.container.isolation.clear();
  return parse_in_linear_time(value_text(spec));
}

}  // namespace

std::vector<Difference> spec_differences(const model::ServiceSpec& before,
                                         const model::ServiceSpec& after) {
  std::vector<Difference> found;
  compare(normalised(before), normalised(after), "", found);
  return found;
}

std::optional<std::string> first_template_difference(const model::TaskSpec& before,
                                                     const model::TaskSpec& after) {
  for (Difference& one : spec_differences({.task = before}, {.task = after})) {
    if (one.path != "TaskTemplate.Placement.Constraints") return std::move(one.path);
  }
  return std::nullopt;
}

}  // namespace skep::docker_json
