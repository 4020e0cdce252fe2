// The node's credentials on disk, and the unlock keys that seal them.
//
// Unlock keys exist in memory only. There is one, except during a key change; swarm_lock.hpp
// explains the order that makes a change crash safe. File operations block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "daemon/membership/state.hpp"
#include "daemon/storage/key_file.hpp"

namespace skep::membership {

using LockKey = std::optional<storage::UnlockKey>;  // none: not locked

class Keyring {
 public:
  explicit Keyring(const std::filesystem::path& data_dir)
      : pki_dir_(data_dir / "pki"),
        log_key_path_(data_dir / "raft.key"),
        outside_path_(data_dir / "no-cluster") {}

  // Never empty; the newest key is last.
  const std::vector<LockKey>& keys() const { return keys_; }
  bool has_only(const LockKey& key) const { return keys_.size() == 1 && keys_.front() == key; }
  // The newest key as text.
  std::optional<std::string> passphrase() const {
    return keys_.back() ? std::optional(keys_.back()->text()) : std::nullopt;
  }
  // Begins a key change. The next save_credentials() writes it to disk.
  void add_key(const LockKey& key);
  // Replaces all keys. The next save_credentials() writes the change to disk.
  void set_key(const LockKey& key) { keys_ = {key}; }

  // The folder of the credentials.
  const std::string& folder() const { return pki_dir_; }
  // This empty file says that the credentials were removed on purpose, and aren't lost.
  const std::string& outside_path() const { return outside_path_; }
  // Returns nullopt if the node has no stored credentials.
  Result<std::optional<StoredCredentials>> load_credentials() const;
  // Seals a manager's TLS key so that each of keys() opens it. A worker's is never sealed.
  Status save_credentials(const pki::NodeCredentials& credentials) const;
  // Replaces a manager's lost credentials with new ones from its raft log, which `key` opens and
  // which must not be in use. Errors: those of manager::credentials_from_log(), and the disk's.
  Result<pki::NodeCredentials> reissue_credentials(const LockKey& key) const;
  // Logs a failure.
  void remove_credentials() const;

  // Whether raft.key exists, and whether it needs an unlock key.
  bool has_log_key() const { return std::filesystem::exists(log_key_path_); }
  bool log_is_locked() const;
  // Decrypts the stored credentials. Empty sealed credentials mean that they were lost; only then
  // are new ones issued and saved. Errors: invalid, unless `key` opens both the raft log and the
  // TLS key.
  Result<pki::NodeCredentials> unseal(const StoredCredentials& stored,
                                      const storage::UnlockKey& key) const;

 private:
  std::string pki_dir_;
  std::string log_key_path_;
  std::string outside_path_;
  // The keys that open node.pem, including the raft log's. There is only one, except during a key
  // change.
  std::vector<LockKey> keys_ = {std::nullopt};
};

}  // namespace skep::membership
