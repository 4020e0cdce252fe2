// Reads and writes the file with a raft log's keys. The file has two lines: `skep raft key 1 plain`
// or `... sealed`, then the keys in base64. Each key is a 4-byte number and 32 bytes. The keys,
// plain or sealed, are followed by their CRC-32.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/storage/key_file.hpp"

#include <fmt/core.h>
#include <openssl/crypto.h>

#include "core/base/base64.hpp"
#include "core/base/text.hpp"

namespace skep::storage {
namespace {

constexpr std::string_view kKeyFamily = "skep raft key ";
constexpr std::string_view kPlain = "skep raft key 1 plain\n";
constexpr std::string_view kSealed = "skep raft key 1 sealed\n";
constexpr std::string_view kUnlockPrefix = "SWMKEY-1-";
constexpr const char* kSpare = ".spare";
constexpr size_t kKeyRecordBytes = 4 + Secret::kBytes;
// The most keys in the key file; never reached in practice. Each rotation adds a key, but old keys
// are dropped after the next snapshot.
constexpr size_t kKeysMax = 64;

void put(uint32_t number, std::string* to) {
  for (int shift = 0; shift < 32; shift += 8) to->push_back(static_cast<char>(number >> shift));
}

uint32_t take(std::string_view bytes) {
  uint32_t number = 0;
  for (size_t i = 4; i-- > 0;) number = (number << 8) | static_cast<unsigned char>(bytes[i]);
  return number;
}

// Strict: rejects input that doesn't re-encode to the same text.
std::optional<std::string> from_exact_base64(std::string_view text) {
  std::optional<std::string> bytes = model::from_base64(text);
  return bytes && model::to_base64(*bytes) == text ? bytes : std::nullopt;
}

tl::unexpected<Error> damaged_keys(const std::string& path) {
  return fail(ErrorKind::internal,
              path + " is damaged; without its keys the raft log can't be read");
}

// A later format's file must not be called damaged, because the way out of that loses changes.
tl::unexpected<Error> unknown_head(const std::string& path, std::string_view head) {
  const std::vector<std::string> words = model::split(head, ' ');
  const auto format = head.starts_with(kKeyFamily) && words.size() > 3
                          ? model::parse_number<uint32_t>(words[3])
                          : std::nullopt;
  if (format.value_or(0) <= 1) return damaged_keys(path);
  return fail(ErrorKind::unimplemented,
              fmt::format("{}: the file has format {}, but this skep reads only format 1; run the "
                          "version that wrote it",
                          path, *format));
}

Result<std::string> read_keys(FileSystem& files, const std::string& path) {
  constexpr size_t kFileBytesMax = 64 << 10;
  SKEP_TRY_ASSIGN(const std::unique_ptr<File> file, files.open(path));
  return file->read(0, kFileBytesMax);
}

// Writes the key file's backup. A full disk is no error here, because a manager must be able to
// start on it. The next start writes the backup again.
Status write_spare_keys(FileSystem& files, const std::string& path, std::string_view content) {
  const auto spare = files.create(path + kSpare);
  Status written = spare ? (*spare)->write(0, content) : fail(spare.error());
  if (written) written = (*spare)->sync();
  return !written && written.error().kind == ErrorKind::exhausted ? Status() : written;
}

Status write_keys(FileSystem& files, const std::string& path, std::string_view content) {
  SKEP_TRY(files.remove(path + kSpare));
  SKEP_TRY(replace_file(files, path, content));
  return write_spare_keys(files, path, content);
}

}  // namespace

// --- the unlock key ------------------------------------------------------------------------

Result<UnlockKey> UnlockKey::random() {
  SKEP_TRY_ASSIGN(const Secret secret, Secret::random());
  return UnlockKey{secret};
}

Result<UnlockKey> UnlockKey::parse(std::string_view text) {
  if (text.substr(0, kUnlockPrefix.size()) == kUnlockPrefix) {
    const std::optional<std::string> bytes =
        from_exact_base64(std::string(text.substr(kUnlockPrefix.size())) + "=");
    if (bytes && bytes->size() == Secret::kBytes) return UnlockKey{Secret(*bytes)};
  }
  return fail(ErrorKind::invalid, "an unlock key is SWMKEY-1- and 43 characters of base 64");
}

std::string UnlockKey::text() const {
  std::string encoded = model::to_base64(secret.bytes());
  encoded.pop_back();  // 32 bytes always end in one '='
  return std::string(kUnlockPrefix) + encoded;
}

Result<std::string> wrap(const UnlockKey& key, std::string_view plain) {
  SKEP_TRY_ASSIGN(Seal seal, Seal::with(key.secret));
  return seal.close(about(RecordKind::key_file), plain);
}

Result<std::string> unwrap(const UnlockKey& key, std::string_view wrapped) {
  SKEP_TRY_ASSIGN(Seal seal, Seal::with(key.secret));
  Result<std::string> plain = seal.open(about(RecordKind::key_file), wrapped);
  if (!plain) return fail(ErrorKind::denied, "the swarm can't be unlocked: invalid key provided");
  return plain;
}

// --- the file ------------------------------------------------------------------------------

Result<std::optional<KeyFile>> KeyFile::open(FileSystem& files, std::string path) {
  // A crash in replace_file may have left this file, which is never used.
  SKEP_TRY(files.remove(path + ".tmp"));
  const auto decoded = [&](const std::string& text) { return decode(files, path, text); };
  const Result<std::string> content = read_keys(files, path);
  const Result<std::string> spare = read_keys(files, path + kSpare);
  Result<KeyFile> keys = content.and_then(decoded);
  if (keys) {
    if (spare != content) SKEP_TRY(write_spare_keys(files, path, *content));
    return std::optional<KeyFile>(std::move(*keys));
  }
  if (Result<KeyFile> spare_keys = spare.and_then(decoded)) {
    SKEP_TRY(files.rename(path + kSpare, path));  // unlike a copy, this works on a full disk
    SKEP_TRY(files.sync_folder(folder_of(path)));
    SKEP_TRY(write_spare_keys(files, path, *spare));
    return std::optional<KeyFile>(std::move(*spare_keys));
  }
  if (keys.error().kind == ErrorKind::not_found) return std::optional<KeyFile>();
  return fail(keys.error());
}

Result<KeyFile> KeyFile::decode(FileSystem& files, const std::string& path,
                                std::string_view content) {
  const size_t end = content.find('\n');
  const std::string_view head = content.substr(0, end == std::string::npos ? 0 : end + 1);
  if (head != kPlain && head != kSealed) return unknown_head(path, head);
  std::string_view encoded = content.substr(head.size());
  if (encoded.empty() || encoded.back() != '\n') return damaged_keys(path);
  encoded.remove_suffix(1);
  const std::optional<std::string> body = from_exact_base64(encoded);
  if (!body || body->size() < 4) return damaged_keys(path);
  const std::string_view records(body->data(), body->size() - 4);
  if (take(std::string_view(*body).substr(records.size())) != crc_of(records)) {
    return damaged_keys(path);
  }
  KeyFile keys(files, path);
  if (head == kSealed && !records.empty()) {
    keys.sealed_ = records;
    return keys;
  }
  Result<Keys> parsed = parse(records);
  if (!parsed) return damaged_keys(path);
  keys.keys_ = std::move(*parsed);
  return keys;
}

Result<KeyFile> KeyFile::create(FileSystem& files, std::string path) {
  KeyFile keys(files, std::move(path));
  SKEP_TRY_ASSIGN(const Secret secret, Secret::random());
  SKEP_TRY_ASSIGN(const std::string content, keys.text({{1, secret}}, std::nullopt));
  SKEP_TRY(write_keys(files, keys.path_, content));
  SKEP_TRY(add(1, secret, &keys.keys_));
  return keys;
}

Status KeyFile::add(uint32_t number, const Secret& secret, Keys* to) {
  SKEP_TRY_ASSIGN(Seal seal, Seal::with(secret));
  to->emplace(number, Key{secret, std::move(seal)});
  return {};
}

Result<KeyFile::Keys> KeyFile::parse(std::string_view body) {
  Keys keys;
  if (body.empty() || body.size() % kKeyRecordBytes != 0) {
    return fail(ErrorKind::invalid, "cut short");
  }
  for (; !body.empty(); body.remove_prefix(kKeyRecordBytes)) {
    SKEP_TRY(add(take(body), Secret(body.substr(4, Secret::kBytes)), &keys));
  }
  return keys;
}

Result<std::string> KeyFile::text(const std::map<uint32_t, Secret>& secrets,
                                  const std::optional<UnlockKey>& key) const {
  std::string body;
  for (const auto& [number, secret] : secrets) {
    put(number, &body);
    body += secret.bytes();
  }
  std::string content(kPlain);
  if (key) {
    SKEP_TRY_ASSIGN(std::string wrapped, wrap(*key, body));
    put(crc_of(wrapped), &wrapped);
    content = std::string(kSealed) + model::to_base64(wrapped);
  } else {
    put(crc_of(body), &body);
    content += model::to_base64(body);
  }
  OPENSSL_cleanse(body.data(), body.size());
  return content + "\n";
}

std::map<uint32_t, Secret> KeyFile::secrets() const {
  std::map<uint32_t, Secret> all;
  for (const auto& [number, key] : keys_) all.emplace(number, key.secret);
  return all;
}

Status KeyFile::unlock(const UnlockKey& key) {
  if (!locked()) return fail(ErrorKind::conflict, "the swarm is not locked");
  SKEP_TRY_ASSIGN(std::string body, unwrap(key, sealed_));
  Result<Keys> parsed = parse(body);
  OPENSSL_cleanse(body.data(), body.size());
  if (!parsed) return damaged_keys(path_);
  keys_ = std::move(*parsed);
  unlock_key_ = key;
  sealed_.clear();
  return {};
}

Status KeyFile::change(std::optional<UnlockKey> key) {
  SKEP_ASSERT(!locked(), "the keys are known");
  if (keys_.size() >= kKeysMax) {
    return fail(ErrorKind::exhausted,
                fmt::format("the keys of this manager's log were changed {} times since its last "
                            "snapshot; wait for the next one",
                            kKeysMax));
  }
  SKEP_TRY_ASSIGN(const Secret fresh, Secret::random());
  const uint32_t next = number() + 1;
  std::map<uint32_t, Secret> all = secrets();
  all.emplace(next, fresh);
  SKEP_TRY_ASSIGN(const std::string content, text(all, key));
  SKEP_TRY(write_keys(*files_, path_, content));
  unlock_key_ = std::move(key);
  return add(next, fresh, &keys_);
}

Status KeyFile::forget_before(uint32_t number) {
  SKEP_ASSERT(!locked() && number <= this->number(), "the key in use stays");
  if (keys_.begin()->first >= number) return {};
  std::map<uint32_t, Secret> all = secrets();
  all.erase(all.begin(), all.lower_bound(number));
  SKEP_TRY_ASSIGN(const std::string content, text(all, unlock_key_));
  SKEP_TRY(write_keys(*files_, path_, content));
  keys_.erase(keys_.begin(), keys_.lower_bound(number));
  return {};
}

// --- encryption ----------------------------------------------------------------------------

Result<std::string> KeyFile::seal(std::string_view about, std::string_view plain) {
  SKEP_ASSERT(!locked(), "the keys are known");
  std::string out;
  put(number(), &out);
  SKEP_TRY_ASSIGN(const std::string sealed, keys_.rbegin()->second.seal.close(about, plain));
  return out + sealed;
}

Result<std::string> KeyFile::unseal(std::string_view about, std::string_view sealed) {
  const auto it = keys_.find(number_of(sealed));
  if (it == keys_.end()) {
    return fail(ErrorKind::internal,
                fmt::format("needs key {}, which is not in the key file", number_of(sealed)));
  }
  return it->second.seal.open(about, sealed.substr(4));
}

uint32_t KeyFile::number_of(std::string_view sealed) {
  return sealed.size() < 4 ? 0 : take(sealed);
}

}  // namespace skep::storage
