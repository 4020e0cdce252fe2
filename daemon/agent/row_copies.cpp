// A file has the SHA-256 of its name and the row, a line feed, and the row.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/row_copies.hpp"

#include "daemon/agent/identity_text.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {

Result<std::map<std::string, std::string>> RowCopies::load() const {
  SKEP_TRY(base::make_folder(folder_, base::FolderMode::closed));
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, files_->list(folder_));
  std::map<std::string, std::string> rows;
  for (const std::string& id : ids) {
    const std::string text = os::read_or_empty(path(id));
    const std::string row = text.substr(text.find('\n') + 1);
    if (text.starts_with(sha256_hex(id + row) + "\n")) rows[id] = row;
  }
  return rows;
}

void RowCopies::put(const std::string& id, const std::string& row) const {
  const os::Result<> written = os::replace_file(path(id), sha256_hex(id + row) + "\n" + row,
                                                {.sync = false, .draft = path("new")});
  if (!written)
    base::log_warning("agent",
                      "the copy of " + id + " isn't updated: " + written.error().message());
}

}  // namespace skep::agent
