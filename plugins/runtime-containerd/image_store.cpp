// Reads image manifests and configs from containerd. A document with a field of the wrong JSON type
// is rejected here, so that later code can rely on the types.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/image_store.hpp"

#include "github.com/containerd/containerd/api/services/content/v1/content.pb.h"
#include "github.com/containerd/containerd/api/services/images/v1/images.pb.h"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::containerd {

namespace content = ::containerd::services::content::v1;
namespace images = ::containerd::services::images::v1;

namespace {

constexpr size_t kCacheEntriesMax = 4096;

// Removes the nulls that image builders write for unset values, at the top level of an image's
// configuration and in its field "config". Deeper objects have user-defined keys, and are left
// alone.
void drop_nulls(sdk::json& config) {
  if (!config.is_object()) return;
  for (auto field = config.begin(); field != config.end();) {
    if (field.key() == "config") drop_nulls(*field);
    field = field->is_null() ? config.erase(field) : std::next(field);
  }
}

Blob blob_of(const sdk::json& descriptor) {
  constexpr int64_t kSizeMax = int64_t{1} << 44;  // so that the sum of all blobs can't overflow
  const int64_t size = descriptor.value("size", int64_t{0});
  if (size < 0 || size > kSizeMax)
    throw sdk::Failure(SKEP_E_INVALID, "the image's manifest has a wrong size for a blob");
  return {descriptor.at("digest").get<std::string>(), size, descriptor.value("mediaType", "")};
}

}  // namespace

std::string chain_id(const std::string& parent, const std::string& diff_id) {
  return parent.empty() ? diff_id : os::sha256_digest(parent + " " + diff_id);
}

void check_complete(Rpc& rpc, const ImageFacts& image) {
  for (const Blob& blob : image.blobs) {
    const std::optional<int64_t> size = blob_size(rpc, blob.digest);
    if (!size) throw sdk::Failure(SKEP_E_NOTFOUND, "the image lacks its blob " + blob.digest);
    if (*size == blob.size) continue;
    throw sdk::Failure(SKEP_E_INVALID, "the image's manifest has a wrong size for " + blob.digest);
  }
}

const sdk::json& ImageFacts::run_config() const {
  static const sdk::json nothing = sdk::json::object();
  const auto found = config.find("config");
  return found != config.end() && found->is_object() ? *found : nothing;
}

std::string ImageStore::read_content(const std::string& digest) {
  std::string document;
  content::ReadContentRequest request;
  request.set_digest(digest);
  rpc_.read_stream("Content/Read", request, [&document](std::string_view bytes) {
    content::ReadContentResponse part;
    if (part.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) &&
        document.size() <= kDocumentBytesMax) {
      document += part.data();
    }
  });
  if (os::sha256_digest(document) != digest) {
    throw sdk::Failure(SKEP_E_INVALID, "content " + digest + " is damaged or too long");
  }
  return document;
}

// Reads the first manifest among `digests` that is in the content store. An image may list several
// variants for this platform, but containerd pulls only one of them.
std::string ImageStore::read_first_present(const std::vector<std::string>& digests) {
  for (size_t i = 0; i + 1 < digests.size(); ++i) {
    try {
      return read_content(digests[i]);
    } catch (const sdk::Failure& failure) {
      if (failure.code() != SKEP_E_NOTFOUND) throw;
    }
  }
  return read_content(digests.back());
}

ImageFactsPtr ImageStore::load(const std::string& target_digest) {
  auto facts = std::make_shared<ImageFacts>();
  sdk::json manifest;
  std::vector<std::string> digests = {target_digest};
  for (int depth = 0; !manifest.contains("config"); ++depth) {
    if (depth == kIndexDepthMax) {
      throw sdk::Failure(SKEP_E_INVALID, "the image " + target_digest + " has no manifest");
    }
    const std::string bytes = read_first_present(digests);
    manifest = parse_document(bytes);
    facts->manifest = {os::sha256_digest(bytes), static_cast<int64_t>(bytes.size()),
                       manifest.value("mediaType", kOciManifestType)};
    if (!manifest.contains("config")) digests = own_manifests(manifest);
  }
  // Reject line breaks: the media type is later sent as the value of an HTTP header.
  if (facts->manifest.media_type.find_first_of("\r\n") != std::string::npos) {
    throw sdk::Failure(SKEP_E_INVALID, "the image's manifest has an invalid media type");
  }
  facts->blobs.push_back(blob_of(manifest.at("config")));
  for (const sdk::json& layer : manifest.at("layers")) facts->blobs.push_back(blob_of(layer));
  facts->size = facts->manifest.size;
  for (const Blob& blob : facts->blobs) facts->size += blob.size;
  facts->id = facts->blobs.front().digest;
  sdk::json& config = facts->config = parse_document(read_content(facts->id));
  drop_nulls(config);
  constexpr size_t kRunConfigBytesMax = 256 * 1024;
  if (facts->run_config().dump().size() > kRunConfigBytesMax) {
    facts->short_config = {{"TooLarge", true}};
    const sdk::json labels = facts->run_config().value("Labels", sdk::json::object());
    if (labels.dump().size() <= kRunConfigBytesMax) facts->short_config["Labels"] = labels;
  }
  facts->created_at = config.value("created", "1970-01-01T00:00:00Z");
  const std::string machine = config.value("architecture", "");
  facts->architecture = machine.empty() ? own_architecture() : oci_architecture(machine);
  facts->platform = config.value("os", "linux") + "/" + facts->architecture;
  facts->diff_ids = config.at("rootfs").value("diff_ids", std::vector<std::string>());
  for (const std::string& diff_id : facts->diff_ids) {
    facts->chain_id = chain_id(facts->chain_id, diff_id);
  }
  return facts;
}

ImageFactsPtr ImageStore::facts(const std::string& target_digest) {
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = by_target_.find(target_digest); found != by_target_.end()) {
      return found->second;
    }
  }
  // Load without the lock. If two threads load the same image at once, their results are equal.
  ImageFactsPtr loaded = load(target_digest);
  const std::lock_guard lock(mutex_);
  if (by_target_.size() >= kCacheEntriesMax) by_target_.clear();
  by_target_[target_digest] = loaded;
  return loaded;
}

std::optional<Blob> ImageStore::target_of(const std::string& reference) {
  const auto target = [](const images::Image& image) {
    return Blob{image.target().digest(), image.target().size(), image.target().media_type()};
  };
  images::GetImageRequest request;
  request.set_name(normalise_reference(reference));
  const auto found = rpc_.call_if_exists<images::GetImageResponse>("Images/Get", request);
  // This also finds an image id: containerd's CRI plugin records each image under its id too.
  if (found) return target(found->image());
  // Fall back to the digest, for an image that was imported or pulled under another name.
  const size_t at = reference.find('@');
  if (at == std::string::npos) return std::nullopt;
  images::ListImagesRequest list;
  list.add_filters("target.digest==" + filter_quoted(reference.substr(at + 1)));
  const auto same = rpc_.call<images::ListImagesResponse>("Images/List", list);
  if (same.images_size() == 0) return std::nullopt;
  return target(same.images(0));
}

ImageFactsPtr ImageStore::find(const std::string& reference) {
  const std::optional<Blob> target = target_of(reference);
  if (!target) throw sdk::Failure(SKEP_E_NOTFOUND, "No such image: " + reference);
  return facts(target->digest);
}

}  // namespace skep::containerd
