// Splits an image's archive into blobs with libarchive, and uploads them one by one.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/image_files.hpp"

#include <archive.h>
#include <archive_entry.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "cli/commands/stored_images.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/rules/platforms.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

constexpr size_t kBlobPieceBytes = 256 << 10;
constexpr size_t kImageDocumentBytesMax = 4 << 20;  // of a config, or the archive's manifest.json

// The end of a layer's media type, from its first four bytes.
std::string compression_suffix(std::string_view magic) {
  return magic.starts_with("\x1f\x8b") ? "+gzip" : magic == "\x28\xb5\x2f\xfd" ? "+zstd" : "";
}

}  // namespace

Status ZstdWriter::open(int file) {
  archive_.reset(archive_write_new(), &archive_write_free);
  const std::shared_ptr<archive_entry> header(archive_entry_new(), &archive_entry_free);
  archive_entry_set_filetype(header.get(), AE_IFREG);
  SKEP_TRY(check(archive_write_add_filter_zstd(archive_.get())));
  archive_write_set_format_raw(archive_.get());
  archive_write_set_bytes_in_last_block(archive_.get(), 1);
  SKEP_TRY(check(archive_write_open_fd(archive_.get(), file)));
  return check(archive_write_header(archive_.get(), header.get()));
}

Status ZstdWriter::write(std::string_view bytes) {
  return check(archive_write_data(archive_.get(), bytes.data(), bytes.size()));
}

Status ZstdWriter::close() {
  return check(archive_write_close(archive_.get()));
}

Status ZstdWriter::check(long result) const {
  if (result >= 0) return {};
  const int number = archive_errno(archive_.get());
  return fail_errno("can't write an archive in TMPDIR or /var/tmp", number > 0 ? number : EINVAL);
}

void ImageFiles::rely_on(const EarlierImage& earlier) {
  known_.insert(earlier.layers.begin(), earlier.layers.end());
  manifests_.insert(manifests_.end(), earlier.manifests.begin(), earlier.manifests.end());
}

// An attestation has a config too, but no architecture.
size_t ImageFiles::count_images() const {
  return static_cast<size_t>(std::ranges::count_if(blobs_, [&](const auto& blob) {
    if (start_of(blob.first, 1).value_or("") != "{") return false;
    const Json config = parse_json<Json>(start_of(blob.first, kImageDocumentBytesMax).value_or(""));
    return config.contains("rootfs") && text_at(config, "/architecture") != "unknown";
  }));
}

Result<std::string> ImageFiles::add_document(const Json& document) {
  std::string text = compact(document);
  return add_blob([&]() -> Result<std::string> { return std::exchange(text, std::string()); });
}

Result<std::string> ImageFiles::add_blob(const std::function<Result<std::string>()>& next) {
  SKEP_TRY_ASSIGN(Descriptor file, unnamed_file());
  for (;;) {
    SKEP_TRY_ASSIGN(const std::string piece, next());
    if (piece.empty()) return keep(std::move(file));
    SKEP_TRY(os::write_all(file.get(), piece, "a temporary file in TMPDIR or /var/tmp"));
  }
}

Result<std::string> ImageFiles::add_compressed(const std::function<Result<std::string>()>& next) {
  constexpr size_t kTarMagicAt = 257;
  SKEP_TRY_ASSIGN(std::string piece, next());
  if (piece.find("ustar", kTarMagicAt) != kTarMagicAt ||
      !compression_suffix(piece.substr(0, 4)).empty())
    return add_blob(
        [&]() -> Result<std::string> { return piece.empty() ? next() : std::exchange(piece, ""); });
  SKEP_TRY_ASSIGN(Descriptor file, unnamed_file());
  ZstdWriter zstd;
  SKEP_TRY(zstd.open(file.get()));
  while (!piece.empty()) {
    SKEP_TRY(zstd.write(piece));
    SKEP_TRY_ASSIGN(piece, next());
  }
  SKEP_TRY(zstd.close());
  return keep(std::move(file));
}

Result<std::string> ImageFiles::add_file(const std::string& name,
                                         const std::function<Result<std::string>()>& next) {
  // Only Docker before 25 doesn't name a layer after its digest.
  std::string tar = "sha256:" + std::filesystem::path(name).stem().string();
  Descriptor copy;
  if (!known_.empty() && name.ends_with("/layer.tar")) {
    SKEP_TRY_ASSIGN(copy, unnamed_file());
    os::Sha256 hash;
    for (std::string piece = "-"; !piece.empty();) {
      SKEP_TRY_ASSIGN(piece, next());
      hash.add(piece);
      SKEP_TRY(os::write_all(copy.get(), piece, "a temporary file in TMPDIR or /var/tmp"));
    }
    tar = "sha256:" + hash.hex();
  }
  if (const auto layer = known_.find(tar); layer != known_.end()) {
    const auto& [digest, type, bytes] = layer->second;
    blobs_.emplace(digest, Blob{Descriptor(), bytes, type});
    return digest;
  }
  if (!copy) return add_compressed(next);
  if (::lseek(copy.get(), 0, SEEK_SET) != 0) return fail_errno("can't read a temporary file");
  return add_compressed([&] {
    return or_error(ErrorKind::internal,
                    os::read_up_to(copy.get(), kBlobPieceBytes, "a temporary file"));
  });
}

Result<std::string> ImageFiles::keep(Descriptor file) {
  Blob blob{std::move(file)};
  os::Sha256 hash;
  for (;;) {
    SKEP_TRY_ASSIGN(const std::string piece,
                    os::read_up_to(blob.file.get(), kBlobPieceBytes, "a temporary file",
                                   static_cast<off_t>(blob.bytes)));
    if (piece.empty()) break;
    hash.add(piece);
    blob.bytes += piece.size();
  }
  const std::string digest = "sha256:" + hash.hex();
  blobs_.emplace(digest, std::move(blob));
  return digest;
}

Result<std::map<std::string, std::string>> ImageFiles::add_files(int input) {
  const std::unique_ptr<archive, decltype(&archive_read_free)> tar(archive_read_new(),
                                                                   &archive_read_free);
  const auto truncated = [] { return fail(ErrorKind::invalid, "its archive is incomplete"); };
  const auto next_piece = [&]() -> Result<std::string> {
    std::string piece(kBlobPieceBytes, '\0');
    const la_ssize_t count = archive_read_data(tar.get(), piece.data(), piece.size());
    if (count < 0) return truncated();
    piece.resize(static_cast<size_t>(count));
    return piece;
  };
  archive_read_support_format_tar(tar.get());
  // This option reads the padding at the end too, which the writer would otherwise block on.
  archive_read_set_options(tar.get(), "read_concatenated_archives");
  std::map<std::string, std::string> digests, links;  // Docker stores a repeated layer as a link
  archive_entry* entry = nullptr;
  int status = archive_read_open_fd(tar.get(), input, kBlobPieceBytes);
  while (status == ARCHIVE_OK &&
         (status = archive_read_next_header(tar.get(), &entry)) == ARCHIVE_OK) {
    const char* const name = archive_entry_pathname(entry);
    const std::filesystem::path path = name ? name : "";
    if (const char* const target = archive_entry_symlink(entry)) {
      links[path.string()] = (path.parent_path() / target).lexically_normal().string();
    } else if (archive_entry_filetype(entry) == AE_IFREG) {
      SKEP_TRY_ASSIGN(digests[path.string()], add_file(path.string(), next_piece));
    }
  }
  if (status != ARCHIVE_EOF) return truncated();
  for (const auto& [path, target] : links) digests[path] = digests[target];
  return digests;
}

Result<std::string> ImageFiles::start_of(const std::string& digest, size_t bytes) const {
  const auto blob = blobs_.find(digest);
  if (blob == blobs_.end()) return fail(ErrorKind::invalid, "its archive lacks a file");
  return or_error(ErrorKind::internal,
                  os::read_up_to(blob->second.file.get(), bytes, "a temporary file", 0));
}

Result<PlatformImage> ImageFiles::read_archive(int input) {
  SKEP_TRY_ASSIGN(auto digests, add_files(input));
  SKEP_TRY_ASSIGN(const std::string text,
                  start_of(digests["manifest.json"], kImageDocumentBytesMax));
  const Json listed = parse_json<Json>(text);
  if (!listed.is_array() || listed.size() != 1)
    return fail(ErrorKind::invalid, "its archive doesn't have exactly one image");
  std::vector<std::string> layers;
  for (const Json& path : array_at(listed.front(), "/Layers"))
    layers.push_back(digests[text_at(path, "")]);
  return add_image(digests[text_at(listed.front(), "/Config")], layers);
}

Result<PlatformImage> ImageFiles::add_image(const std::string& config,
                                            const std::vector<std::string>& layers) {
  SKEP_TRY_ASSIGN(const std::string text, start_of(config, kImageDocumentBytesMax));
  PlatformImage image;
  image.architecture = model::normal_architecture(text_at(parse_json<Json>(text), "/architecture"));

  const std::string oci = "application/vnd.oci.image.";
  const auto use_blob = [&](const std::string& digest, const std::string& type) {
    image.blobs.push_back(digest);
    return Json{{"digest", digest}, {"mediaType", type}, {"size", blobs_.at(digest).bytes}};
  };
  Json manifest;
  manifest["config"] = use_blob(config, oci + "config.v1+json");
  manifest["layers"] = Json::array();
  for (const std::string& layer : layers) {
    std::string type = blobs_.contains(layer) ? blobs_.at(layer).type : "";
    if (type.empty()) {
      SKEP_TRY_ASSIGN(const std::string magic, start_of(layer, 4));
      type = oci + "layer.v1.tar" + compression_suffix(magic);
    }
    manifest["layers"].push_back(use_blob(layer, type));
  }
  manifest["mediaType"] = oci + "manifest.v1+json";
  manifest["schemaVersion"] = 2;
  // An earlier manifest that says the same in other words is kept, and with it the image's digest.
  std::string own = compact(manifest);
  const nlohmann::json meaning = parse_json(own);
  for (const std::string& earlier : manifests_) {
    if (parse_json(earlier) == meaning) own = earlier;
  }
  SKEP_TRY_ASSIGN(image.manifest,
                  add_blob([&]() -> Result<std::string> { return std::exchange(own, ""); }));
  image.blobs.push_back(image.manifest);
  return image;
}

Result<PushedImage> ImageFiles::push(const Daemon& daemon, const std::string& stack,
                                     const std::string& name,
                                     const std::vector<PlatformImage>& platforms,
                                     Origin origin) const {
  std::set<std::string> all;
  std::string query = "stack=" + url_escape(stack) + (origin == Origin::build ? "&built=1" : "");
  for (const PlatformImage& image : platforms) {
    all.insert(image.blobs.begin(), image.blobs.end());
    model::append_item(query, "&",
                       "manifest=" + image.architecture + "," + image.manifest + "," +
                           std::to_string(blobs_.at(image.manifest).bytes));
  }
  uint64_t sent_bytes = 0, total_bytes = 0;
  const auto send = [&](const std::set<std::string>& digests) -> Result<Json> {
    for (const std::string& digest : digests) {
      const Blob& blob = blobs_.at(digest);
      if (!blob.file) continue;
      if (::lseek(blob.file.get(), 0, SEEK_SET) != 0) return fail_errno("can't read " + digest);
      SKEP_TRY(daemon.upload_file(kStoredBlobsPath + ("/" + digest), blob.file.get()));
      sent_bytes += blob.bytes;
    }
    return daemon.post_without_timeout(kStoredImagesPath + ("/" + url_escape(name) + "?" + query));
  };
  SKEP_TRY_ASSIGN(const Json stored, daemon.get(kStoredBlobsPath));
  std::set<std::string> missing = all;
  for (const Json& digest : stored) missing.erase(text_at(digest, ""));
  for (const std::string& digest : sent_) missing.erase(digest);
  Result<Json> pushed = send(missing);
  // A blob that the manager has listed may be damaged, or may have been removed since.
  if (!pushed && pushed.error().kind == ErrorKind::not_found) pushed = send(all);
  if (!pushed) return fail(pushed.error().within("can't store the image " + name));
  for (const std::string& digest : all) total_bytes += blobs_.at(digest).bytes;
  return PushedImage{text_at(*pushed, "/Digest"),
                     "store image " + name + ": sent " + format_decimal_bytes(sent_bytes) + " of " +
                         format_decimal_bytes(total_bytes),
                     text_at(*pushed, "/Warning")};
}

}  // namespace skep::cli
