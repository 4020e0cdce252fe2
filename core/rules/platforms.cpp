// Translates the names of architectures, and matches platforms by them.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/platforms.hpp"

#include <algorithm>

#include "core/base/text.hpp"

namespace skep::model {

std::string normal_architecture(std::string_view name) {
  std::string lower = lower_case(name);
  if (lower == "x86_64") return "amd64";
  if (lower == "aarch64") return "arm64";
  if (lower == "i686") return "386";
  return lower;
}

bool allows_platform(const std::vector<Platform>& platforms, const Platform& node) {
  if (platforms.empty()) return true;
  const std::string own = normal_architecture(node.architecture);
  bool has_empty = false;
  bool has_other = false;
  for (const Platform& platform : platforms) {
    if (!platform.os.empty() && platform.os != node.os) continue;
    if (normal_architecture(platform.architecture) == own) return true;
    (platform.architecture.empty() ? has_empty : has_other) = true;
  }
  return has_empty && (!has_other || own.starts_with("armv"));
}

const PlatformManifest* manifest_for(const StoredImage& image, std::string_view architecture) {
  const auto found = std::ranges::find(image.platforms, normal_architecture(architecture),
                                       &PlatformManifest::architecture);
  return found == image.platforms.end() ? nullptr : &*found;
}

std::vector<std::string> platform_names(const StoredImage& image) {
  std::vector<std::string> names;
  for (const PlatformManifest& one : image.platforms) names.push_back("linux/" + one.architecture);
  return names;
}

}  // namespace skep::model
