// Reads and writes image archives. An archive may list its images in OCI's index.json or in
// Docker's manifest.json. Either is read, and both are written.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/image_archive.hpp"

#include <archive.h>
#include <archive_entry.h>

#include <algorithm>
#include <exception>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/text.hpp"

namespace skep::containerd {

using sdk::json;

namespace {

constexpr size_t kArchiveEntriesMax = 20'000;  // four for each layer, at most
constexpr size_t kIndexEntriesMax = 256;       // for one name, with attestations and nested indexes
constexpr size_t kArchivePathMax = 1024;
constexpr size_t kArchivePieceBytes = 1u << 20;
constexpr size_t kImageNameMax = 255;  // the registries' limit, without the tag
constexpr size_t kTagMax = 128;
constexpr std::string_view kBlobFolder = "blobs/sha256/";
constexpr const char* kNameAnnotation = "io.containerd.image.name";
constexpr const char* kRefAnnotation = "org.opencontainers.image.ref.name";

[[noreturn]] void refuse_archive(const std::string& why) {
  throw sdk::Failure(SKEP_E_INVALID, "the archive " + why);
}

std::string blob_path(const std::string& digest) {
  return std::string(kBlobFolder) + digest.substr(digest.find(':') + 1);
}

std::string inner_path(const std::filesystem::path& path) {
  const std::string normal = path.lexically_normal().string();
  if (normal.size() > kArchivePathMax) refuse_archive("has a path that is too long");
  if ((normal + "/").starts_with("../") || normal.starts_with('/')) {
    refuse_archive("has a path that leads out of it: " + normal);
  }
  return normal;
}

std::string layer_type(std::string_view first_bytes) {
  const std::string type = "application/vnd.oci.image.layer.v1.tar";
  if (first_bytes.starts_with("\x1f\x8b")) return type + "+gzip";
  return first_bytes.starts_with("\x28\xb5\x2f\xfd") ? type + "+zstd" : type;
}

// Whether `path` begins and ends with a word, and has only "/", ".", "_", "__" or dashes between two words.
bool has_valid_separators(const std::string& path) {
  constexpr const char* kMarks = "/._-";
  for (size_t at = path.find_first_of(kMarks); at != path.npos;) {
    const size_t end = path.find_first_not_of(kMarks, at);
    if (at == 0 || end == path.npos) return false;
    const std::string marks = path.substr(at, end - at);
    if (marks.size() > 1 && marks != "__" && marks.find_first_not_of('-') != marks.npos)
      return false;
    at = path.find_first_of(kMarks, end);
  }
  return true;
}

// Validates and normalises an image name found in an archive. Names that look like an image id or
// contain a digest aren't accepted. With such a name, an archive could pass off any content under a
// trusted hash.
std::string archived_name(const std::string& given) {
  if (given.empty() || given.find('@') != std::string::npos) return {};
  const std::string name = normalise_reference(given);
  const size_t slash = name.find('/');
  const size_t colon = name.rfind(':');
  const auto only = [](const std::string& text, const std::string& others) {
    const std::string allowed = "abcdefghijklmnopqrstuvwxyz0123456789._-" + others;
    return !text.empty() && text.find_first_not_of(allowed) == std::string::npos;
  };
  const std::string capitals = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
  const std::string registry = name.substr(0, slash), tag = name.substr(colon + 1),
                    path = name.substr(slash + 1, colon - slash - 1);
  const size_t port = registry.find(':', registry.starts_with('[') ? registry.find(']') : 0);
  const std::string host = registry.substr(0, port);
  const bool is_ipv6 = host.size() > 2 && host.starts_with('[') && host.ends_with(']');
  const bool has_valid_registry =
      (is_ipv6 ? only(host.substr(1, host.size() - 2), capitals + ":")
               : only(host, capitals) && has_valid_separators(host) && !contains(host, "_")) &&
      (port == registry.npos ||
       (port + 1 < registry.size() &&
        registry.find_first_not_of("0123456789", port + 1) == registry.npos));
  const bool valid = !name.starts_with("sha256:") && colon <= kImageNameMax && has_valid_registry &&
                     only(path, "/") && has_valid_separators(path) && only(tag, capitals) &&
                     tag.size() <= kTagMax && tag[0] != '.' && tag[0] != '-';
  if (!valid) refuse_archive("has an invalid name for an image: " + given.substr(0, kImageNameMax));
  return name;
}

class ArchiveReader {
 public:
  ArchiveReader(const Pieces& input, const ArchiveStore& store, Platforms platforms)
      : input_(input), store_(store), platforms_(platforms) {}

  void store_files();
  std::vector<ArchivedImage> images() const;

 private:
  static la_ssize_t next_input(archive*, void* self, const void** bytes);
  [[noreturn]] void throw_read_error() const;
  void store_file(const std::string& path);
  const Blob& file(const std::string& path) const;
  json document(const Blob& blob) const;
  Blob own_manifest(const std::string& digest) const;
  bool has_blobs_of(const json& manifest) const;
  std::vector<Blob> all_manifests(json entries) const;
  std::vector<ArchivedImage> of_index(const json& entries) const;
  std::vector<ArchivedImage> of_docker(const json& entries) const;

  const Pieces& input_;
  const ArchiveStore& store_;
  const Platforms platforms_;
  std::string piece_;          // lent to libarchive
  std::exception_ptr thrown_;  // by the input; exceptions must not pass through libarchive
  std::unique_ptr<archive, int (*)(archive*)> tar_{archive_read_new(), &archive_read_free};
  std::map<std::string, Blob> files_;         // by path, each with the media type of a layer
  std::map<std::string, std::string> links_;  // Docker stores a repeated layer as a link
};

la_ssize_t ArchiveReader::next_input(archive*, void* self, const void** bytes) {
  ArchiveReader& reader = *static_cast<ArchiveReader*>(self);
  try {
    reader.piece_ = reader.input_();
  } catch (const std::exception&) {
    reader.thrown_ = std::current_exception();
    return -1;
  }
  *bytes = reader.piece_.data();
  return static_cast<la_ssize_t>(reader.piece_.size());
}

void ArchiveReader::throw_read_error() const {
  if (thrown_) std::rethrow_exception(thrown_);
  const char* why = archive_error_string(tar_.get());
  refuse_archive(std::string("is truncated or no tar archive: ") + (why ? why : "no reason given"));
}

void ArchiveReader::store_files() {
  archive* const tar = tar_.get();
  archive_read_support_format_tar(tar);
  archive_read_support_filter_gzip(tar);
  archive_read_support_filter_bzip2(tar);
  archive_read_support_filter_xz(tar);
  archive_read_support_filter_zstd(tar);
  if (archive_read_open(tar, this, nullptr, &next_input, nullptr) != ARCHIVE_OK) throw_read_error();
  for (size_t count = 0;; ++count) {
    archive_entry* entry = nullptr;
    const int status = archive_read_next_header(tar, &entry);
    if (status == ARCHIVE_EOF) break;
    // ARCHIVE_WARN only means that a name has characters which the locale lacks.
    if (status != ARCHIVE_OK && status != ARCHIVE_WARN) throw_read_error();
    if (count == kArchiveEntriesMax) refuse_archive("has too many files");
    const char* const name = archive_entry_pathname(entry);
    const std::string path = inner_path(name ? name : "");
    if (const char* const original = archive_entry_hardlink(entry)) {
      links_[path] = inner_path(original);
    } else if (const char* const target = archive_entry_symlink(entry)) {
      links_[path] = inner_path(std::filesystem::path(path).parent_path() / target);
    } else if (archive_entry_filetype(entry) == AE_IFREG) {
      if (!path.ends_with("/VERSION") && !path.ends_with("/json")) store_file(path);
    } else if (archive_entry_filetype(entry) != AE_IFDIR) {
      refuse_archive("has a device or another special file: " + path);
    }
  }
  while (!input_().empty()) continue;  // drain the padding, or the sender would block
}

void ArchiveReader::store_file(const std::string& path) {
  std::string type;
  const Pieces pieces = [&] {
    std::string piece(kArchivePieceBytes, '\0');
    const la_ssize_t count = archive_read_data(tar_.get(), piece.data(), piece.size());
    if (count < 0) throw_read_error();
    piece.resize(static_cast<size_t>(count));
    if (type.empty()) type = layer_type(piece);
    return piece;
  };
  const bool is_blob = path.starts_with(kBlobFolder);
  Blob blob = store_.write(pieces, is_blob ? "sha256:" + path.substr(kBlobFolder.size()) : "");
  blob.media_type = type;
  files_[path] = std::move(blob);
}

const Blob& ArchiveReader::file(const std::string& path) const {
  const std::string normal = inner_path(path);
  const auto link = links_.find(normal);
  const auto found = files_.find(link == links_.end() ? normal : link->second);
  if (found == files_.end()) refuse_archive("lacks the file " + normal);
  return found->second;
}

json ArchiveReader::document(const Blob& blob) const {
  if (std::cmp_greater(blob.size, kDocumentBytesMax)) refuse_archive("has an oversized manifest");
  std::string text;
  const Pieces pieces = store_.read(blob.digest);
  for (std::string piece = pieces(); !piece.empty(); piece = pieces()) text += piece;
  return parse_document(text);
}

// Returns the manifest for this machine's platform, following nested OCI indexes from `digest`.
// Skips manifests that an index lists but the archive lacks, as is common.
Blob ArchiveReader::own_manifest(const std::string& digest) const {
  Blob blob = file(blob_path(digest));
  for (int depth = 0; depth < kIndexDepthMax; ++depth) {
    const json index = document(blob);
    if (!index.contains("manifests")) return blob;
    const std::vector<std::string> digests = own_manifests(index);
    const auto present = std::ranges::find_if(
        digests, [&](const std::string& one) { return files_.contains(blob_path(one)); });
    if (present == digests.end()) refuse_archive("lacks the version for " + own_platform());
    blob = file(blob_path(*present));
  }
  refuse_archive("has indexes that are nested too deeply");
}

bool ArchiveReader::has_blobs_of(const json& manifest) const {
  const auto has = [this](const json& blob) {
    const std::string path = blob_path(blob.at("digest"));
    return files_.contains(path) || links_.contains(path);
  };
  const json& layers = manifest.at("layers");
  return has(manifest.at("config")) && std::all_of(layers.begin(), layers.end(), has);
}

// Returns the Linux manifests among an OCI index's `entries`, including those of nested indexes.
// Skips manifests whose blobs aren't all in the archive: `docker save` lists platforms that were
// never pulled. If an architecture has variants, such as amd64/v2 and amd64/v3, takes the lowest,
// which the most machines can run.
std::vector<Blob> ArchiveReader::all_manifests(json entries) const {
  std::map<std::string, std::map<std::string, std::vector<Blob>>>
      found;  // by architecture, variant
  std::set<std::string> seen;
  for (size_t at = 0; at < entries.size(); ++at) {
    if (entries.size() > kIndexEntriesMax) refuse_archive("lists too many manifests");
    const json platform = entries[at].value("platform", json::object());
    const std::string path = blob_path(entries[at].at("digest"));
    if (platform.value("os", "linux") != "linux" || !files_.contains(path) ||
        !seen.insert(path).second)
      continue;
    const json content = document(file(path));
    if (content.contains("manifests")) {
      for (const json& inner : content["manifests"]) entries.push_back(inner);
    } else if (!content.contains("artifactType") && has_blobs_of(content)) {
      found[platform.value("architecture", "")][platform.value("variant", "")].push_back(
          file(path));
    }
  }
  std::vector<Blob> manifests;
  for (const auto& [architecture, variants] : found) {
    for (const Blob& manifest : variants.begin()->second) manifests.push_back(manifest);
  }
  return manifests;
}

// Lists the images in index.json. Entries with the same name are one image for several platforms.
std::vector<ArchivedImage> ArchiveReader::of_index(const json& entries) const {
  std::map<std::string, json> by_name;
  for (const json& entry : entries) {
    if (entry.value("platform", json::object()).value("os", "") == "unknown") continue;
    const json notes = entry.value("annotations", json::object());
    // Docker 29 appends an image's attestations and signatures, which have no platform.
    if (notes.contains("io.containerd.manifest.subject")) continue;
    // OCI's name annotation often holds only a tag. Use it only if it is a whole image name.
    const std::string ref = notes.value(kRefAnnotation, "");
    const bool is_whole = ref.find_first_of(":/") != std::string::npos;
    by_name[archived_name(notes.value(kNameAnnotation, is_whole ? ref : ""))]["manifests"]
        .push_back(entry);
  }
  std::vector<ArchivedImage> all;
  for (const auto& [name, index] : by_name) {
    if (platforms_ == Platforms::all) {
      for (const Blob& one : all_manifests(index.at("manifests"))) all.push_back({name, one});
      continue;
    }
    for (const std::string& digest : own_manifests(index)) {
      all.push_back({name, own_manifest(digest)});
      if (!name.empty()) break;
    }
  }
  return all;
}

std::vector<ArchivedImage> ArchiveReader::of_docker(const json& entries) const {
  std::vector<ArchivedImage> all;
  for (const json& entry : entries) {
    Blob config = file(entry.at("Config").get<std::string>());
    config.media_type = "application/vnd.oci.image.config.v1+json";
    json layers = json::array();
    for (const json& path : entry.value("Layers", json())) {
      layers.push_back(file(path.get<std::string>()).descriptor());
    }
    const json manifest = {{"schemaVersion", 2},
                           {"mediaType", kOciManifestType},
                           {"config", config.descriptor()},
                           {"layers", std::move(layers)}};
    std::string text = manifest.dump();
    const Blob stored = store_.write([&text] { return std::exchange(text, std::string()); }, "");
    const json names = entry.value("RepoTags", json());
    if (names.empty()) all.push_back({"", stored});
    for (const json& name : names) all.push_back({archived_name(name.get<std::string>()), stored});
  }
  return all;
}

std::vector<ArchivedImage> ArchiveReader::images() const {
  std::vector<ArchivedImage> all;
  if (files_.contains("index.json")) {
    all = of_index(document(file("index.json")).value("manifests", json()));
  }
  // Docker 25.0 leaves the index empty for an image that is saved by its id.
  if (all.empty() && files_.contains("manifest.json")) {
    all = of_docker(document(file("manifest.json")));
  }
  if (all.empty()) {
    refuse_archive("holds no image: it is truncated, or not from `docker save` and no OCI layout");
  }
  return all;
}

// Writes a tar stream. libarchive fills a buffer, which goes to `output` after each of its calls.
class ArchiveWriter {
 public:
  explicit ArchiveWriter(const std::function<void(std::string_view)>& output) : output_(output) {
    archive_write_set_format_pax_restricted(tar_.get());
    archive_write_set_bytes_per_block(tar_.get(), 0);
    pass_on(archive_write_open(tar_.get(), this, nullptr, &collect, nullptr));
  }
  ~ArchiveWriter() { abandoned_ = true; }
  ArchiveWriter(const ArchiveWriter&) = delete;
  ArchiveWriter& operator=(const ArchiveWriter&) = delete;

  void add(const std::string& path, int64_t size, const Pieces& pieces) {
    const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                         &archive_entry_free);
    archive_entry_set_pathname(entry.get(), path.c_str());
    archive_entry_set_mode(entry.get(), AE_IFREG | 0644);
    archive_entry_set_size(entry.get(), size);
    pass_on(archive_write_header(tar_.get(), entry.get()));
    for (std::string piece = pieces(); !piece.empty(); piece = pieces()) {
      pass_on(archive_write_data(tar_.get(), piece.data(), piece.size()));
    }
  }
  void add(const std::string& path, const json& document) {
    std::string text = document.dump();
    add(path, static_cast<int64_t>(text.size()),
        [&text] { return std::exchange(text, std::string()); });
  }
  void finish() { pass_on(archive_write_close(tar_.get())); }

 private:
  // libarchive's write callback. It refuses writes during our destruction. Otherwise libarchive,
  // when freed in the middle of a file, would write the whole rest of that file as zeros.
  static la_ssize_t collect(archive*, void* self, const void* bytes, size_t count) {
    ArchiveWriter& writer = *static_cast<ArchiveWriter*>(self);
    if (writer.abandoned_) return -1;
    writer.buffer_.append(static_cast<const char*>(bytes), count);
    return static_cast<la_ssize_t>(count);
  }
  void pass_on(la_ssize_t status) {
    if (status < 0) throw sdk::Failure(SKEP_E_INTERNAL, "the archive can't be written");
    output_(buffer_);
    buffer_.clear();
  }

  const std::function<void(std::string_view)>& output_;
  std::string buffer_;
  bool abandoned_ = false;
  std::unique_ptr<archive, int (*)(archive*)> tar_{archive_write_new(), &archive_write_free};
};

}  // namespace

std::vector<ArchivedImage> read_archive(const Pieces& input, const ArchiveStore& store,
                                        Platforms platforms) {
  ArchiveReader reader(input, store, platforms);
  reader.store_files();
  try {
    return reader.images();
  } catch (const json::exception& error) {
    refuse_archive(std::string("has a damaged table of contents: ") + error.what());
  }
}

void write_archive(std::span<const ArchivedImage> images, const ArchiveStore& store,
                   const std::function<void(std::string_view)>& output) {
  ArchiveWriter tar(output);
  tar.add("oci-layout", json{{"imageLayoutVersion", "1.0.0"}});
  std::set<std::string> written;
  const auto add = [&](const Blob& blob) {
    const std::string path = blob_path(blob.digest);
    if (written.insert(path).second) tar.add(path, blob.size, store.read(blob.digest));
    return path;
  };
  json index = {{"schemaVersion", 2}, {"manifests", json::array()}};
  std::map<std::string, json> for_docker;  // by manifest
  for (const ArchivedImage& image : images) {
    json entry = image.manifest.descriptor();
    json& docker = for_docker[add(image.manifest)];
    docker["Config"] = add(image.blobs.front());
    docker["Layers"] = json::array();
    for (size_t at = 1; at < image.blobs.size(); ++at) {
      docker["Layers"].push_back(add(image.blobs[at]));
    }
    if (!image.name.empty()) {
      entry["annotations"][kNameAnnotation] = image.name;
      entry["annotations"][kRefAnnotation] = image.name.substr(image.name.rfind(':') + 1);
      docker["RepoTags"].push_back(image.name);
    }
    index["manifests"].push_back(std::move(entry));
  }
  json list = json::array();
  for (const auto& entry : for_docker) list.push_back(entry.second);
  tar.add("index.json", index);
  tar.add("manifest.json", list);
  tar.finish();
}

}  // namespace skep::containerd
