// Reads and writes the two files of a node's credentials, each atomically and durably.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/pki_store.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "daemon/base/folders.hpp"
#include "sdk/os/files.hpp"

namespace skep::pki {
namespace {

namespace fs = std::filesystem;

constexpr size_t kFileBytesMax = 256 * 1024;
constexpr std::string_view kSealedName = "SKEP SEALED PRIVATE KEY";
constexpr std::string_view kCertificateBegin = "-----BEGIN CERTIFICATE-----";

Status disk_status(const os::Result<>& done) {
  if (done) return {};
  const bool full = done.error().number == ENOSPC || done.error().number == EDQUOT;
  return fail(full ? ErrorKind::exhausted : ErrorKind::internal, done.error().message());
}

Status make_durable_folder(const fs::path& folder) {
  std::error_code error;
  const bool made = !fs::exists(folder, error);
  SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  return made && folder.has_parent_path() ? disk_status(os::sync_path(folder.parent_path()))
                                          : Status{};
}

// On success the file is durable.
Status write_file(const fs::path& path, std::string_view text) {
  return disk_status(os::replace_file(path, text));
}

// Returns nullopt if the file doesn't exist.
Result<std::optional<std::string>> read_file(const fs::path& path) {
  os::Result<std::string> text = os::read_file(path, {.bytes_max = kFileBytesMax});
  if (text) return std::optional(std::move(*text));
  if (text.error().number == ENOENT) return std::nullopt;
  if (text.error().number == EFBIG)
    return fail(ErrorKind::too_large, path.string() + " is over 256 KiB");
  return fail(ErrorKind::internal, text.error().message());
}

// The contents of the two files of a node's credentials.
struct Files {
  std::string root;
  std::string key;  // the text before the certificate
  std::string certificate;
};
Result<std::optional<Files>> read_files(const fs::path& folder) {
  SKEP_TRY_ASSIGN(std::optional<std::string> root, read_file(folder / kRootFile));
  SKEP_TRY_ASSIGN(std::optional<std::string> node, read_file(folder / kNodeFile));
  // A crash during the first save can leave only the root. That counts as no credentials.
  if (!node) return std::optional<Files>();
  if (!root) return fail(ErrorKind::internal, (folder / kRootFile).string() + " is missing");
  const size_t split = node->find(kCertificateBegin);
  if (split == std::string::npos) {
    return fail(ErrorKind::internal, (folder / kNodeFile).string() + " holds no certificate");
  }
  return std::optional<Files>(Files{std::move(*root), node->substr(0, split), node->substr(split)});
}

bool is_sealed(const Files& files) {
  return files.key.starts_with("-----BEGIN " + std::string(kSealedName) + "-----");
}

}  // namespace

Status save_credentials(const fs::path& folder, const NodeCredentials& credentials,
                        const std::vector<std::string>& sealed_keys) {
  std::string key = sealed_keys.empty() ? credentials.key_pem : std::string();
  for (const std::string& sealed : sealed_keys) {
    SKEP_TRY_ASSIGN(const std::string armoured, to_pem(kSealedName, sealed));
    key += armoured;
  }
  SKEP_TRY(make_durable_folder(folder));
  const fs::path roots = folder / kRootFile;
  SKEP_TRY_ASSIGN(const std::optional<std::string> before, read_file(roots));
  const bool others = before && *before != credentials.root_pem;
  SKEP_TRY(write_file(roots, others ? *before + credentials.root_pem : credentials.root_pem));
  SKEP_TRY(write_file(folder / kNodeFile, key + credentials.certificate_pem));
  return others ? write_file(roots, credentials.root_pem) : Status{};
}

Result<std::optional<NodeCredentials>> load_credentials(const fs::path& folder) {
  SKEP_TRY_ASSIGN(std::optional<Files> files, read_files(folder));
  if (!files) return std::optional<NodeCredentials>();
  if (is_sealed(*files)) {
    return fail(ErrorKind::precondition, (folder / kNodeFile).string() + " holds a sealed key");
  }
  Result<NodeCredentials> credentials = check_credentials(
      std::move(files->root), std::move(files->certificate), std::move(files->key));
  if (!credentials) return fail(credentials.error().within(folder.string()));
  return std::optional<NodeCredentials>(std::move(*credentials));
}

Result<std::optional<SealedCredentials>> load_sealed_credentials(const fs::path& folder) {
  SKEP_TRY_ASSIGN(std::optional<Files> files, read_files(folder));
  if (!files || !is_sealed(*files)) return std::optional<SealedCredentials>();
  SealedCredentials sealed;
  Result<std::vector<std::string>> keys = from_pem(kSealedName, files->key);
  if (!keys) return fail(keys.error().within((folder / kNodeFile).string()));
  sealed.sealed_keys = std::move(*keys);
  const Result<PeerIdentity> identity = identity_of(files->certificate);
  if (!identity) return fail(identity.error().within((folder / kNodeFile).string()));
  sealed.identity = *identity;
  sealed.root_pem = std::move(files->root);
  sealed.certificate_pem = std::move(files->certificate);
  return std::optional<SealedCredentials>(std::move(sealed));
}

Status remove_credentials(const fs::path& folder) {
  for (const char* name : {kNodeFile, kRootFile}) {
    const fs::path path = folder / name;
    if (::unlink(path.c_str()) != 0 && errno != ENOENT)
      return disk_status(os::cant("remove", path.native()));
  }
  std::error_code missing;
  if (!fs::exists(folder, missing)) return {};
  return disk_status(os::sync_path(folder));
}

}  // namespace skep::pki
