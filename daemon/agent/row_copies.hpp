// A second copy of the rows of agent.db that neither the managers nor a driver could give back.
//
// Each row is one small file with a checksum, so damage to one doesn't affect another. No call waits
// for a flush: the database is what makes a row durable. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/model/result.hpp"
#include "daemon/storage/file_system.hpp"

namespace skep::agent {

class RowCopies {
 public:
  // `folder` holds the copies of one table, each under its row's id.
  explicit RowCopies(std::string folder) : folder_(std::move(folder)) {}

  // Creates the folder if needed, and returns the intact copies by id. Errors: the disk's.
  Result<std::map<std::string, std::string>> load() const;
  // A failure is logged, and leaves the previous copy.
  void put(const std::string& id, const std::string& row) const;
  // A missing copy is not an error. Errors: the disk's.
  Status remove(const std::string& id) const { return files_->remove(path(id)); }
  // Where the copy is, or would be.
  std::string path(const std::string& id) const { return folder_ + "/" + id; }

 private:
  std::string folder_;
  std::unique_ptr<storage::FileSystem> files_ = storage::machine_files();
};

}  // namespace skep::agent
