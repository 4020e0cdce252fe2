// Reads a service's ties from its labels and its task template.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/ties.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/templates/template.hpp"

namespace skep::model {
namespace {

// Each name becomes an entry in the store's index, so their number and their length are limited.
constexpr size_t kGroupNamesMax = 32;
constexpr size_t kGroupNameBytesMax = 200;

std::vector<std::string> group_names(const ServiceSpec& spec) {
  const auto label = spec.labels.find(std::string(kGroupLabel));
  return label == spec.labels.end() ? std::vector<std::string>() : split(label->second, ',');
}

}  // namespace

std::vector<Tie> ties_of(const ServiceSpec& spec) {
  std::vector<Tie> ties;
  if (is_global(spec.mode)) return ties;
  if (!spec.task.container.mounts.empty() && shares_volumes(spec)) {
    for (const std::string& name : shareable_volumes(spec))
      ties.push_back({Tie::Kind::volume, name});
    for (const Mount& mount : spec.task.container.mounts) {
      if (mount.type == MountType::bind && !is_machine_path(mount.source) &&
          !templates::is_template(mount.source))
        ties.push_back(
            {mount.read_only ? Tie::Kind::reading : Tie::Kind::folder, clean_path(mount.source)});
    }
  }
  for (const std::string& name : group_names(spec)) ties.push_back({Tie::Kind::label, name});
  if (!spec.task.network_of.empty()) ties.push_back(network_tie(spec.task.network_of));
  return ties;
}

std::vector<std::string> folders_above(const Tie& tie) {
  constexpr size_t kDepthMax = 8;  // each becomes an entry in the store's index
  std::vector<std::string> folders;
  for (size_t end = 0; tie.is_bind() && folders.size() < kDepthMax &&
                       (end = tie.name.find('/', end + 1)) != tie.name.npos;)
    folders.push_back(tie.name.substr(0, end));
  return folders;
}

Tie network_tie(std::string_view service) {
  return {Tie::Kind::network, lower_case(service)};
}

std::string describe(const Tie& tie) {
  switch (tie.kind) {
    case Tie::Kind::volume:
      return "share the volume " + tie.name;
    case Tie::Kind::folder:
      return "share the path " + tie.name;
    case Tie::Kind::reading:
      return "read the path " + tie.name;
    case Tie::Kind::label:
      return "have the label skep.group=" + tie.name;
    case Tie::Kind::network:
      return "share the network namespace of " + tie.name;
  }
  return {};
}

Status validate_group_label(const ServiceSpec& spec) {
  const std::vector<std::string> names = group_names(spec);
  if (!names.empty() && is_global(spec.mode)) {
    return fail(
        ErrorKind::invalid,
        "Labels: a global service runs on every node, so it can't have the label skep.group");
  }
  const auto is_valid = [](const std::string& name) {
    return !name.empty() && name.size() <= kGroupNameBytesMax && is_alphanumeric(name, "-_.");
  };
  if (names.size() <= kGroupNamesMax && std::ranges::all_of(names, is_valid)) return {};
  return fail(ErrorKind::invalid,
              fmt::format("Labels: skep.group takes up to {} names with commas between them, each "
                          "of 1 to {} letters, digits, '-', '_' or '.'",
                          kGroupNamesMax, kGroupNameBytesMax));
}

}  // namespace skep::model
