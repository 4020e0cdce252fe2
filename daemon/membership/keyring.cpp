// Encrypts and decrypts a manager's TLS key on disk. For formats see pki_store.hpp, key_file.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/keyring.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/manager/consensus/recovery.hpp"
#include "daemon/membership/spare_file.hpp"
#include "daemon/storage/sqlite_log_store.hpp"

namespace skep::membership {
namespace {

void each_pki_file(const std::string& folder, void (*act)(const std::string& path)) {
  for (const char* name : {pki::kNodeFile, pki::kRootFile}) act(folder + "/" + name);
}

tl::unexpected<Error> wrong_key() {
  return fail(ErrorKind::invalid, "swarm could not be unlocked: invalid key provided");
}

}  // namespace

void Keyring::add_key(const LockKey& key) {
  if (keys_.back() != key) keys_.push_back(key);
}

Status Keyring::take_key_of(const pki::NodeCredentials& issued) {
  LockKey key;
  if (!issued.unlock_key.empty()) {
    SKEP_TRY_ASSIGN(key, storage::UnlockKey::parse(issued.unlock_key));
  }
  set_key(key);
  return {};
}

Result<std::optional<StoredCredentials>> Keyring::load_credentials() const {
  each_pki_file(pki_dir_, restore_from_spare);
  std::optional<StoredCredentials> stored;
  SKEP_TRY_ASSIGN(stored, pki::load_sealed_credentials(pki_dir_));
  if (!stored) {
    SKEP_TRY_ASSIGN(stored, pki::load_credentials(pki_dir_));
  }
  if (!stored) return stored;
  each_pki_file(pki_dir_, update_spare);
  if (std::filesystem::exists(outside_path_))
    SKEP_TRY(storage::machine_files()->remove(outside_path_));
  return stored;
}

Status Keyring::save_credentials(const pki::NodeCredentials& credentials) const {
  disk_.drain();
  return write_credentials(credentials);
}

boost::asio::awaitable<Status> Keyring::save_in_background(
    const pki::NodeCredentials& credentials) const {
  return disk_.run([copy = *this, credentials] { return copy.write_credentials(credentials); });
}

Status Keyring::write_credentials(const pki::NodeCredentials& credentials) const {
  const bool plain = credentials.identity.role == model::NodeRole::worker ||
                     std::count(keys_.begin(), keys_.end(), std::nullopt) != 0;
  std::vector<std::string> sealed;
  for (const LockKey& key : keys_) {
    if (plain) break;
    SKEP_TRY_ASSIGN(std::string wrapped, storage::wrap(*key, credentials.key_pem));
    sealed.push_back(std::move(wrapped));
  }
  each_pki_file(pki_dir_, remove_spare);  // a crash must not leave a plain key beside a sealed one
  const Status saved = pki::save_credentials(pki_dir_, credentials, sealed);
  each_pki_file(pki_dir_, update_spare);
  return saved ? storage::machine_files()->remove(outside_path_) : saved;
}

Result<pki::NodeCredentials> Keyring::reissue_credentials(const LockKey& key) const {
  const std::string log_path = storage::folder_of(log_key_path_) + "/raft.db";
  SKEP_TRY_ASSIGN(const auto log, storage::open_sqlite_log_store(log_path));
  if (key) SKEP_TRY(log->unlock(*key));
  SKEP_TRY_ASSIGN(pki::NodeCredentials fresh,
                  manager::credentials_from_log(*log, base::wall_now()));
  Keyring with_key = *this;
  with_key.set_key(key);
  SKEP_TRY(with_key.save_credentials(fresh));
  base::log_warning("node", "this manager has replaced its lost certificate from its raft log");
  return fresh;
}

void Keyring::remove_credentials() const {
  disk_.drain();
  const auto files = storage::machine_files();
  Status marked = files->touch(outside_path_);
  if (marked) marked = files->sync_folder(storage::folder_of(outside_path_));
  if (!marked) base::log_error("node", marked.error().message);
  each_pki_file(pki_dir_, remove_spare);
  const Status removed = pki::remove_credentials(pki_dir_);
  if (!removed) base::log_error("node", "forgetting the certificate: " + removed.error().message);
}

// Returns false if raft.key is unreadable. That error is handled later, when the log is opened.
bool Keyring::log_is_locked() const {
  const std::unique_ptr<storage::FileSystem> files = storage::machine_files();
  const auto keys = storage::KeyFile::open(*files, log_key_path_);
  return keys && *keys && (*keys)->locked();
}

// Checks the unlock key against both files that it protects: raft.key, with the raft log's keys,
// and node.pem, with the TLS key. A wrong key thus fails before the manager starts.
Result<pki::NodeCredentials> Keyring::unseal(const StoredCredentials& stored,
                                             const storage::UnlockKey& key) const {
  const std::unique_ptr<storage::FileSystem> files = storage::machine_files();
  auto keys = storage::KeyFile::open(*files, log_key_path_);
  if (keys && *keys && (*keys)->locked()) {
    const Status opened = (*keys)->unlock(key);
    if (!opened && opened.error().kind == ErrorKind::denied) return wrong_key();
    SKEP_TRY(opened);
  }
  if (const auto* plain = std::get_if<pki::NodeCredentials>(&stored)) return *plain;
  const auto& sealed = std::get<pki::SealedCredentials>(stored);
  if (sealed.sealed_keys.empty()) return reissue_credentials(key);
  for (const std::string& wrapped : sealed.sealed_keys) {
    Result<std::string> key_pem = storage::unwrap(key, wrapped);
    if (!key_pem) continue;
    return pki::check_credentials(sealed.root_pem, sealed.certificate_pem, std::move(*key_pem));
  }
  return wrong_key();
}

}  // namespace skep::membership
