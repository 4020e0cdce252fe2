// The name is stored as a single line.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/node_name.hpp"

#include <fstream>

#include "daemon/membership/spare_file.hpp"
#include "daemon/storage/file_system.hpp"

namespace skep::membership {

Result<std::string> persistent_name(const std::string& file, const std::string& hostname) {
  restore_from_spare(file);
  std::string name;
  if (!std::getline(std::ifstream(file), name) || name.empty()) {
    name = hostname;
    SKEP_TRY(storage::replace_file(*storage::machine_files(), file, name + "\n"));
  }
  update_spare(file);
  return name;
}

}  // namespace skep::membership
