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

// Whether a field with this value is equivalent to an absent field. That is never so for a string.
// skep omits ordinary fields that are "", so an empty string here is a label's value, and an empty
// label differs from no label.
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
  spec = with_defaults(std::move(spec));
  spec.as_given.clear();
  if (!spec.task.placement) spec.task.placement.emplace();
  // Compare images by their full names, because clients abbreviate them differently: "nginx" and
  // "docker.io/library/nginx" are the same image.
  spec.task.container.image = model::full_image_name(spec.task.container.image);
  // Ignore the order of mounts, because Docker's CLI reorders them on every service update.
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
