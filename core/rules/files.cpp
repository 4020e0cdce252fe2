// Where a container sees its configs and secrets, and which references are valid.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/files.hpp"

#include <algorithm>
#include <map>

#include "core/base/text.hpp"
#include "core/rules/mounts.hpp"

namespace skep::model {
namespace {

// Why a container's reference to a config or secret is invalid; empty if it is valid.
std::string flaw_of(const FileKind& kind, const FileReference& reference) {
  if (reference.target.empty()) return "needs a file name";
  if (reference.target.find('\0') != std::string::npos || target_path(kind, reference) == "/") {
    return "has an invalid file name";
  }
  for (const std::string& owner : {reference.uid, reference.gid}) {
    if (!owner_number(owner))
      return "has the owner '" + owner + "', but uid and gid must be numbers";
  }
  if (reference.mode > 07777) return "has a mode above 07777";
  return "";
}

// The targets of the binds with shared propagation. Anything mounted below them appears on the
// node, and outlives the container there.
std::vector<std::string> shared_bind_prefixes(const ContainerSpec& container) {
  std::vector<std::string> prefixes;
  for (const Mount& mount : container.mounts) {
    if (mount.bind && mount.bind->propagation.ends_with("shared"))
      prefixes.push_back(clean_path(mount.target) + "/");
  }
  return prefixes;
}

}  // namespace

std::string target_path(const FileKind& kind, const FileReference& reference) {
  const std::string& target = reference.target;
  return clean_path(target.starts_with('/') ? target : std::string(kind.folder) + "/" + target);
}

std::optional<uint32_t> owner_number(std::string_view text) {
  if (text.empty()) return 0;
  const std::optional<uint32_t> number = parse_number<uint32_t>(text);
  // Reject UINT32_MAX, which chown() takes to mean "leave the owner unchanged".
  return number == UINT32_MAX ? std::nullopt : number;
}

Status validate_file_references(const ContainerSpec& container) {
  std::map<std::string, std::string> targets;  // each target with what is mounted there
  for (const Mount& mount : container.mounts) targets[clean_path(mount.target)] = "a mount";
  const std::vector<std::string> shared = shared_bind_prefixes(container);
  for (const FileKind* kind : kFileKinds) {
    const auto refuse = [&](const std::string& why) {
      return fail(ErrorKind::invalid,
                  "TaskTemplate.ContainerSpec." + std::string(kind->field) + ": " + why);
    };
    const std::vector<FileReference>& references = container.*kind->references;
    if (references.size() > kMountsMax) return refuse("more than " + std::to_string(kMountsMax));
    for (const FileReference& reference : references) {
      const std::string noun(kind->noun);
      if (reference.id.empty() || reference.name.empty()) {
        return refuse("a reference needs the " + noun + "'s id and its name");
      }
      const std::string what = noun + " " + reference.name;
      if (const std::string flaw = flaw_of(*kind, reference); !flaw.empty()) {
        return refuse(what + " " + flaw);
      }
      const std::string path = target_path(*kind, reference);
      if (std::ranges::any_of(shared, [&](const auto& bind) { return path.starts_with(bind); })) {
        return refuse(what + " is below a bind with shared propagation, so the node would see it");
      }
      const auto [place, is_free] = targets.emplace(path, what);
      if (is_free) continue;
      return refuse(place->second + " and " + what + " have a conflicting target: " + place->first);
    }
  }
  return {};
}

}  // namespace skep::model
