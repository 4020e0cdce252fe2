// The node's TLS credentials on disk, and the unlock keys that encrypt them in a locked swarm.
//
// Unlock keys exist in memory only. There is one, except during a key change; swarm_lock.hpp
// explains the order that makes a change crash safe. File operations block, unless
// they say otherwise.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/async/disk_queue.hpp"
#include "daemon/membership/state.hpp"
#include "daemon/storage/key_file.hpp"

namespace skep::membership {

using LockKey = std::optional<storage::UnlockKey>;  // none: not locked

class Keyring {
 public:
  // `disk` must outlive this object.
  Keyring(const std::filesystem::path& data_dir, async::DiskQueue& disk)
      : disk_(disk),
        pki_dir_(data_dir / "pki"),
        log_key_path_(data_dir / "raft.key"),
        outside_path_(data_dir / "no-cluster") {}

  // The node's unlock keys, newest last. Never empty: a nullopt entry stands for "not locked".
  const std::vector<LockKey>& keys() const { return keys_; }
  bool has_only(const LockKey& key) const { return keys_.size() == 1 && keys_.front() == key; }
  // The newest key as text.
  std::optional<std::string> passphrase() const {
    return keys_.back() ? std::optional(keys_.back()->text()) : std::nullopt;
  }
  // Begins a change of the unlock key: adds `key`, and keeps the older keys valid until set_key().
  // The next save_credentials() writes the change to disk.
  void add_key(const LockKey& key);
  // Replaces all keys. The next save_credentials() writes the change to disk.
  void set_key(const LockKey& key) { keys_ = {key}; }
  // Replaces all keys by the one that came with a new certificate, or by "not locked". Requires:
  // the node has no raft log, which might need an older key. Errors: invalid.
  Status take_key_of(const pki::NodeCredentials& issued);

  // The folder of the credentials.
  const std::string& folder() const { return pki_dir_; }
  // The path of a marker file, which says that the credentials were removed on purpose, not lost.
  const std::string& outside_path() const { return outside_path_; }
  // Returns nullopt if the node has no stored credentials.
  Result<std::optional<StoredCredentials>> load_credentials() const;
  // Saves the node's credentials. A manager with unlock keys saves one encrypted copy of its TLS
  // key for each entry of keys(), so that any one unlock key is enough to read it. A worker's TLS
  // key is never encrypted.
  Status save_credentials(const pki::NodeCredentials& credentials) const;
  // Like save_credentials(), but doesn't block the loop. Uses the keys as they are at the call.
  boost::asio::awaitable<Status> save_in_background(const pki::NodeCredentials& credentials) const;
  // The queue that orders the changes to the credentials and to raft.copy.
  async::DiskQueue& disk() const { return disk_; }
  // Replaces a manager's lost credentials, using the root CA in its raft log. `key` unlocks the
  // log, which must not be in use. Errors: those of manager::credentials_from_log() and the disk.
  Result<pki::NodeCredentials> reissue_credentials(const LockKey& key) const;
  // Deletes the stored credentials. A failure is only logged.
  void remove_credentials() const;

  // The file raft.key holds the keys that encrypt the raft log. has_log_key() says whether that
  // file exists, and log_is_locked() whether reading it needs an unlock key.
  bool has_log_key() const { return std::filesystem::exists(log_key_path_); }
  bool log_is_locked() const;
  // Decrypts the stored credentials. If `stored` is an empty SealedCredentials, the credentials
  // were lost, and new ones are issued and saved. Errors: invalid, unless `key` decrypts both the
  // raft log and the TLS key.
  Result<pki::NodeCredentials> unseal(const StoredCredentials& stored,
                                      const storage::UnlockKey& key) const;

 private:
  Status write_credentials(const pki::NodeCredentials& credentials) const;

  async::DiskQueue& disk_;
  std::string pki_dir_;
  std::string log_key_path_;
  std::string outside_path_;
  // The unlock keys that decrypt the TLS key in node.pem. One of them also unlocks the raft log.
  // There is only one, except during a key change.
  std::vector<LockKey> keys_ = {std::nullopt};
};

}  // namespace skep::membership
