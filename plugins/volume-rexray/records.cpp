// Stores each volume's record as NAME.json, which is written as NAME.new and then renamed.
// SPDX-License-Identifier: Apache-2.0
#include "records.hpp"

#include <fstream>

#include "sdk/os/files.hpp"

namespace skep::volume_rexray {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Record, volume, options, owes_unmount, path, device,
                                   refused_unmounts, cluster)

namespace fs = std::filesystem;

Records::Records(fs::path folder) : folder_(std::move(folder)) {
  fs::create_directories(folder_);
  fs::permissions(folder_, fs::perms::owner_all);  // options may hold passwords
  for (const fs::directory_entry& entry : fs::directory_iterator(folder_)) {
    if (entry.path().extension() == ".new") fs::remove(entry);
  }
}

fs::path Records::file_of(const std::string& volume) const {
  sdk::require_file_name(volume, "volume");
  return folder_ / (volume + ".json");
}

std::optional<Record> Records::find(const std::string& volume) const {
  const fs::path path = file_of(volume);
  std::ifstream file(path);
  if (!file && errno == ENOENT) return std::nullopt;
  if (!file) throw std::system_error(errno, std::generic_category(), path);
  try {
    return sdk::json::parse(file).get<Record>();
  } catch (const sdk::json::exception&) {
    throw sdk::Failure(SKEP_E_INTERNAL,
                       path.string() +
                           " is damaged: run `volume rm --force`, which then leaves the data at "
                           "the plugin, and create the volume again");
  }
}

std::vector<std::string> Records::names() const {
  std::vector<std::string> names;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder_)) {
    if (entry.path().extension() == ".json") names.push_back(entry.path().stem());
  }
  return names;
}

void Records::put(const Record& record) const {
  // The temporary file is NAME.new: the usual NAME.json.new could exceed the limit on file names.
  const fs::path draft = file_of(record.volume).replace_extension(".new");
  os::must(os::replace_file(file_of(record.volume), sdk::json(record).dump(), {.draft = draft}));
}

void Records::erase(const std::string& volume) const {
  fs::remove(file_of(volume));
  os::must(os::sync_path(folder_));
}

}  // namespace skep::volume_rexray
