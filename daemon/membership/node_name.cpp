// The name is stored as a single line.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/node_name.hpp"

#include <fstream>

#include "daemon/storage/file_system.hpp"

namespace skep::membership {

Result<std::string> persistent_name(const std::string& file, const std::string& hostname) {
  std::string kept;
  if (std::getline(std::ifstream(file), kept) && !kept.empty()) return kept;
  const auto files = storage::machine_files();
  SKEP_TRY(storage::replace_file(*files, file, hostname + "\n"));
  return hostname;
}

}  // namespace skep::membership
