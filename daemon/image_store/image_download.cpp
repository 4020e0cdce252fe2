// Downloads an image's blobs from the managers. Each attempt records whether the manager failed,
// because the error that comes back doesn't tell a failed download from a failed local write.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/image_store/image_download.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <nlohmann/json.hpp>

#include "daemon/base/log.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::image_store {
namespace {

// The timeout for one chunk. It is long because the manager's disk may be syncing a large blob.
constexpr std::chrono::seconds kPieceDeadline{20};

asio::awaitable<Status> read_manifest_text(drivers::Source source, std::string digest,
                                           std::string& text) {
  text.clear();
  for (;;) {
    SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await source());
    if (!piece) break;
    text += *piece;
  }
  const Result<std::vector<drivers::Blob>> blobs = blobs_of_manifest(text, digest);
  if (!blobs) co_return fail(blobs.error());
  co_return Status();
}

}  // namespace

asio::awaitable<Result<std::unique_ptr<transport::RpcClient>>> dial_manager(
    std::string address, pki::NodeCredentials credentials, transport::SharedTimeouts timeouts) {
  // Give up on a slow manager early, because the image can be downloaded from another one.
  transport::ClientOptions options =
      transport::dial_as(credentials, std::chrono::seconds(2), std::move(timeouts));
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  co_return co_await transport::RpcClient::connect(loop, std::move(address), std::move(options));
}

Result<std::vector<drivers::Blob>> blobs_of_manifest(const std::string& text,
                                                     const std::string& digest) {
  os::Sha256 hash;
  hash.add(text);
  if (hash.digest() != digest) return fail(ErrorKind::invalid, "blob " + digest + " is damaged");
  std::vector<drivers::Blob> blobs;
  const auto add = [&blobs](const nlohmann::json& entry) {
    blobs.push_back({entry.at("digest").get<std::string>(), entry.at("size").get<int64_t>()});
  };
  try {
    const nlohmann::json manifest = parse_json(text);
    add(manifest.at("config"));
    for (const nlohmann::json& layer : manifest.at("layers")) add(layer);
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "blob " + digest + " is not the manifest of an image");
  }
  blobs.push_back({digest, static_cast<int64_t>(text.size())});
  return blobs;
}

Status set_digest(model::StoredImage& image) {
  constexpr const char* kIndexType = "application/vnd.oci.image.index.v1+json";
  nlohmann::json index = {{"schemaVersion", 2}, {"mediaType", kIndexType}};
  for (const model::PlatformManifest& one : image.platforms) {
    if (static_cast<uint64_t>(one.size) > ImageFolders::kPieceBytes)
      return fail(ErrorKind::too_large, "the image's manifest is larger than 256 KiB");
    const nlohmann::json platform = {{"os", "linux"}, {"architecture", one.architecture}};
    index["manifests"].push_back(nlohmann::json{{"digest", one.digest},
                                                {"mediaType", one.media_type},
                                                {"size", one.size},
                                                {"platform", platform}});
  }
  const std::string text = index.dump();
  os::Sha256 hash;
  hash.add(text);
  const bool single = image.platforms.size() == 1;
  image.digest = single ? image.platforms[0].digest : hash.digest();
  image.media_type = single ? image.platforms[0].media_type : kIndexType;
  image.manifest_size = single ? image.platforms[0].size : std::ssize(text);
  return {};
}

asio::awaitable<Status> copy_pieces(drivers::Source source, drivers::Sink sink) {
  for (;;) {
    SKEP_CO_TRY_ASSIGN(std::optional<std::string> piece, co_await source());
    if (!piece) co_return Status();
    const bool taken = co_await sink(std::move(*piece));
    if (!taken) co_return fail(ErrorKind::cancelled, "the receiver has gone");
  }
}

// An attempt to download one blob from one manager.
struct ImageDownload::Attempt {
  drivers::Blob blob;
  int64_t offset = 0;
  bool manager_failed = false;
};

asio::awaitable<Result<std::optional<std::string>>> ImageDownload::next_piece(Attempt& attempt) {
  std::optional<std::string> piece;
  if (on_progress) on_progress(attempt.blob, attempt.offset);
  if (attempt.offset >= attempt.blob.size) co_return piece;
  if (!client_) {
    Result<std::unique_ptr<transport::RpcClient>> dialled =
        co_await dial_manager(managers_.front(), credentials_, timeouts_);
    attempt.manager_failed = !dialled;
    SKEP_CO_TRY_ASSIGN(client_, std::move(dialled));
  }
  rpc::ImageBlobRequest request;
  request.set_image(image_.digest);
  request.set_blob(attempt.blob.digest);
  request.set_offset(static_cast<uint64_t>(attempt.offset));
  Result<std::string> bytes = co_await client_->call(transport::Method::image_blob,
                                                     request.SerializeAsString(), kPieceDeadline);
  attempt.manager_failed = !bytes;
  if (!bytes) co_return fail(bytes.error());
  attempt.offset += static_cast<int64_t>(bytes->size());
  if (!bytes->empty()) piece = std::move(*bytes);  // a short blob fails the check of its digest
  co_return piece;
}

asio::awaitable<void> ImageDownload::report_damage() {
  if (!client_) co_return;
  base::log_warning(
      "images", "the manager at " + managers_.front() + " has a damaged copy of " + image_.name);
  rpc::ImageBlobRequest request;
  request.set_image(image_.digest);
  request.set_damaged(true);
  const Result<std::string> told = co_await client_->call(
      transport::Method::image_blob, request.SerializeAsString(), kPieceDeadline);
  if (!told)
    base::log_warning("images", "can't report the damage to that manager: " + told.error().message);
}

asio::awaitable<Status> ImageDownload::copy(drivers::Blob blob, Store store) {
  std::string reasons;
  for (size_t tried = 0; tried < managers_.size(); ++tried) {
    Attempt attempt;
    attempt.blob = blob;
    const drivers::Source source = [&] { return next_piece(attempt); };
    const Status stored = co_await store(source);
    if (stored) co_return stored;
    if (stored.error().kind == ErrorKind::invalid) {
      co_await report_damage();
    } else if (!attempt.manager_failed || stored.error().kind == ErrorKind::exhausted) {
      co_return stored;
    }
    reasons += "; " + managers_.front() + ": " + stored.error().message;
    client_.reset();
    std::rotate(managers_.begin(), managers_.begin() + 1, managers_.end());
  }
  co_return fail(ErrorKind::unavailable, "no manager can supply " + image_.name + reasons +
                                             "; see `skep status`, or push the image again");
}

asio::awaitable<Result<std::vector<drivers::Blob>>> ImageDownload::blobs(
    model::PlatformManifest platform) {
  std::string text;
  const drivers::Blob manifest{platform.digest, platform.size};
  const Store store = [&](drivers::Source source) {
    return read_manifest_text(std::move(source), manifest.digest, text);
  };
  SKEP_CO_TRY(co_await copy(manifest, store));
  co_return blobs_of_manifest(text, manifest.digest);
}

}  // namespace skep::image_store
