// NAME.json, written as NAME.new and renamed.
// SPDX-License-Identifier: Apache-2.0
#include "records.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <fstream>

namespace skep::volume_rexray {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Record, volume, options, owes_unmount, path, device,
                                   refused_unmounts, cluster)

namespace {

namespace fs = std::filesystem;

void flush(const fs::path& path) {
  const int descriptor = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const int error = descriptor >= 0 && fsync(descriptor) == 0 ? 0 : errno;
  if (descriptor >= 0) close(descriptor);
  if (error != 0) throw std::system_error(error, std::generic_category(), path);
}

}  // namespace

Records::Records(fs::path folder) : folder_(std::move(folder)) {
  fs::create_directories(folder_);
  fs::permissions(folder_, fs::perms::owner_all);  // options may hold passwords
  for (const fs::directory_entry& entry : fs::directory_iterator(folder_)) {
    if (entry.path().extension() == ".new") fs::remove(entry);
  }
}

fs::path Records::file_of(const std::string& volume) const {
  sdk::only_file_name(volume, "volume");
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
  const fs::path temporary = file_of(record.volume).replace_extension(".new");
  std::ofstream file(temporary);
  if (!(file << sdk::json(record) << std::flush)) {
    const int error = errno;
    unlink(temporary.c_str());
    throw std::system_error(error, std::generic_category(), temporary);
  }
  flush(temporary);
  fs::rename(temporary, file_of(record.volume));
  flush(folder_);
}

void Records::erase(const std::string& volume) const {
  fs::remove(file_of(volume));
  flush(folder_);
}

}  // namespace skep::volume_rexray
