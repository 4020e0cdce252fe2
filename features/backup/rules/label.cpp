// Parses the labels. Their values are validated when they are stored, so a bad one counts as none.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/label.hpp"

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"

namespace skep::backup {

Result<Choice> parse_choice(const std::string& value) {
  constexpr std::string_view kCommandPrefix = "exec:";
  if (value.starts_with(kCommandPrefix) && value != kCommandPrefix)
    return Choice{Method::live, value.substr(kCommandPrefix.size())};
  const auto name = std::ranges::find(kMethodNames, value);
  if (value.empty() || name == kMethodNames.end())
    return fail(ErrorKind::invalid, "expected pause, stop, live, off or exec:COMMAND");
  return Choice{static_cast<Method>(name - kMethodNames.begin())};
}

Status validate_exclusions(const std::string& value) {
  for (const std::string& path : model::split(value, ',')) {
    if (!path.starts_with('/'))
      return fail(ErrorKind::invalid, "expected paths in the container, as in /cache,/media");
  }
  return {};
}

Choice choice_of(const model::ServiceMount& mount, const std::string& name) {
  const model::Task task{.service_name = mount.service, .slot = mount.slot};
  const std::vector<std::string> paths =
      model::split(model::label_value(mount.labels, kExcludeLabel), ',');
  const auto is_excluded = [&](const std::string& target) {
    return std::ranges::any_of(paths, [&](const std::string& path) {
      if (!path.starts_with('/')) return false;
      // The managers know the path of an image's own volume only from its name.
      return target.empty()
                 ? name == model::anonymous_volume_name(model::anonymous_volume_prefix(task), path)
                 : model::clean_path(target) == model::clean_path(path);
    });
  };
  if (std::ranges::all_of(model::split(mount.target, ','), is_excluded)) return {Method::off};
  return parse_choice(model::label_value(mount.labels, kBackupLabel)).value_or(Choice());
}

}  // namespace skep::backup
