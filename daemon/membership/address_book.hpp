// This node's addresses and those of the managers: the working copy of membership.json.
//
// Changing and saving are separate steps, because an init uses the addresses before there is a
// cluster to record. File operations block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/membership/membership_file.hpp"

namespace skep::membership {

// The address at which a manager's own agent reaches it, given its listen address.
std::string own_address(const std::string& listen_address);

// The addresses of a cluster's first manager. An empty argument selects the default.
Result<MembershipFile> first_manager_addresses(const std::string& listen_address,
                                               const std::string& advertise_address,
                                               const std::string& data_path_address = "");

class AddressBook {
 public:
  explicit AddressBook(const std::filesystem::path& data_dir)
      : path_(data_dir / "membership.json") {}

  // These methods use the working copy only.
  const MembershipFile& get() const { return current_; }
  void set(MembershipFile addresses) { current_ = std::move(addresses); }
  void set_managers(std::vector<agent::ManagerAddress> managers) {
    current_.managers = std::move(managers);
  }

  // These file operations leave the working copy unchanged. remove() logs a failure.
  const std::string& path() const { return path_; }
  Result<std::optional<MembershipFile>> read() const;
  Status save() const { return write(current_); }
  void remove() const;

  // Saves `addresses`, and makes them the working copy only if that succeeded.
  Status commit(MembershipFile addresses);

  // note() records which interface has each of the node's addresses. follow() replaces an address
  // if its interface has a new one (advertise.hpp), and returns whether it did; it blocks only
  // then. Both save their changes. They only log a failure, because the next start repeats them.
  void note();
  bool follow();

 private:
  Status write(const MembershipFile& addresses) const;

  std::string path_;
  MembershipFile current_;
};

}  // namespace skep::membership
