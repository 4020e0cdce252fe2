// A file has the SHA-256 of its name and the row, a line feed, and the row.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/row_copies.hpp"

#include <fstream>
#include <sstream>

#include "daemon/agent/identity_text.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

Result<std::map<std::string, std::string>> RowCopies::load() const {
  SKEP_TRY(base::make_folder(folder_, base::FolderMode::closed));
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, files_->list(folder_));
  std::map<std::string, std::string> rows;
  for (const std::string& id : ids) {
    std::ifstream file(path(id));
    std::string checksum;
    std::ostringstream row;
    row << std::getline(file, checksum).rdbuf();
    if (checksum == sha256_hex(id + row.str())) rows[id] = row.str();
  }
  return rows;
}

void RowCopies::put(const std::string& id, const std::string& row) const {
  const auto write = [&]() -> Status {
    SKEP_TRY_ASSIGN(const std::unique_ptr<storage::File> file, files_->create(path("new")));
    SKEP_TRY(file->write(0, sha256_hex(id + row) + "\n" + row));
    return files_->rename(path("new"), path(id));
  };
  if (const Status written = write(); !written)
    base::log_warning("agent", "the copy of " + id + " isn't updated: " + written.error().message);
}

}  // namespace skep::agent
