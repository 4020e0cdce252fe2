// Finds Docker volume plugins by listing directories, and configures the driver that adapts each.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/docker_plugins.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>

#include "core/rules/mounts.hpp"
#include "sdk/os/json.hpp"

namespace skep::drivers {

std::set<std::string> find_docker_plugins(const std::vector<std::string>& directories) {
  namespace fs = std::filesystem;
  std::set<std::string> names;
  for (const std::string& directory : directories) {
    std::error_code error;
    for (fs::directory_iterator entry(directory, error), end; !error && entry != end;
         entry.increment(error)) {
      std::error_code absent;
      const fs::path& path = entry->path();
      const fs::path stem =
          entry->is_directory(absent) ? path / path.filename() : path.parent_path() / path.stem();
      if (fs::is_socket(stem.string() + ".sock", absent) ||
          fs::is_regular_file(stem.string() + ".spec", absent) ||
          fs::is_regular_file(stem.string() + ".json", absent)) {
        names.insert(stem.filename());
      }
    }
  }
  std::erase_if(names, [](const std::string& name) {
    return !model::validate_volume_name(name) ||
           model::volume_driver_name(name) == model::kLocalVolumeDriver;
  });
  return names;
}

std::string bridge_config(const std::string& name, const std::vector<std::string>& directories,
                          std::string_view section) {
  nlohmann::json config = parse_json(section);
  if (!config.is_object()) return std::string(section);  // refused when the driver is configured
  config["name"] = name;
  config["directories"] = directories;
  return config.dump();
}

}  // namespace skep::drivers
