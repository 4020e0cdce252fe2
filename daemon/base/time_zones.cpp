// Adapts cctz, which parses the zones' files and keeps each zone that it was asked for.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/time_zones.hpp"

#include <cctz/time_zone.h>

#include <filesystem>

namespace skep::base {

Result<model::TimeZone> find_time_zone(const std::string& name) {
  const std::string path = "/usr/share/zoneinfo/" + name;
  std::error_code error;
  cctz::time_zone zone;
  // cctz also remembers the names that it couldn't load, so it is asked only for files that exist.
  if (name == "UTC" || !model::is_time_zone_name(name) ||
      !std::filesystem::is_regular_file(path, error) || !cctz::load_time_zone(path, &zone))
    return model::only_utc(name);
  return model::TimeZone([zone](model::WallTime time) {
    const auto seconds = std::chrono::floor<cctz::seconds>(time - model::WallTime());
    return std::chrono::seconds(zone.lookup(cctz::time_point<cctz::seconds>(seconds)).offset);
  });
}

}  // namespace skep::base
