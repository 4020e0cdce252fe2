// The names and sentences of item.hpp and manifest.hpp that the commands print too. They need no store, which the client lacks.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/local_volumes.hpp"
#include "features/backup/rules/manifest.hpp"

namespace skep::backup {

std::string Item::title() const {
  return (model::names_a_bind(name) ? "folder " : "volume ") + name +
         (kind == Kind::local ? " of " + hostname : "");
}

std::vector<std::string> Item::services() const {
  std::vector<std::string> names;
  for (const model::ServiceMount& mount : mounts) names.push_back(mount.service);
  return names;
}

std::string uncovered_text(const std::string& name) {
  return "Not saved: " + name +
         ". Give its service the label skep.backup=pause, or skep.backup=off.";
}

std::string second_text(model::WallTime time) {
  return model::replace_all(model::time_text(time).substr(0, 19), "T", " ") + " UTC";
}

}  // namespace skep::backup
