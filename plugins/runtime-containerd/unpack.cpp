// Calls to containerd's snapshot and diff services.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/unpack.hpp"

#include <google/protobuf/empty.pb.h>

#include <map>

#include "github.com/containerd/containerd/api/services/content/v1/content.pb.h"
#include "github.com/containerd/containerd/api/services/diff/v1/diff.pb.h"
#include "github.com/containerd/containerd/api/services/snapshots/v1/snapshots.pb.h"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"

namespace skep::containerd {

namespace content = ::containerd::services::content::v1;
namespace diff = ::containerd::services::diff::v1;
namespace snapshots = ::containerd::services::snapshots::v1;
using sdk::Failure;

namespace {

void add_references(Rpc& rpc, const std::string& digest,
                    const std::map<std::string, std::string>& references) {
  content::UpdateRequest request;
  request.mutable_info()->set_digest(digest);
  for (const auto& [kind, target] : references) {
    const std::string label = "containerd.io/gc.ref." + kind;
    (*request.mutable_info()->mutable_labels())[label] = target;
    request.mutable_update_mask()->add_paths("labels." + label);
  }
  rpc.call<content::UpdateResponse>("Content/Update", request);
}

bool has_snapshot(Rpc& rpc, const std::string& snapshotter, const std::string& name) {
  const auto request = for_snapshot<snapshots::StatSnapshotRequest>(snapshotter, name);
  return rpc.call_if_exists<snapshots::StatSnapshotResponse>("Snapshots/Stat", request).has_value();
}

// Returns the digest of the layer's content.
std::string apply_layer(Rpc& rpc, const Blob& layer,
                        const snapshots::PrepareSnapshotResponse& snapshot,
                        const Unwanted& unwanted) {
  diff::ApplyRequest request;
  request.mutable_diff()->set_digest(layer.digest);
  request.mutable_diff()->set_size(layer.size);
  request.mutable_diff()->set_media_type(layer.media_type);
  *request.mutable_mounts() = snapshot.mounts();
  Rpc::Dialogue call(rpc, "Diff/Apply", "", unwanted);
  call.send_last(request);
  diff::ApplyResponse reply;
  try {
    call.receive(reply);
  } catch (const Failure& failure) {
    if (failure.code() == SKEP_E_UNAVAILABLE || failure.code() == SKEP_E_EXHAUSTED) throw;
    throw Failure(SKEP_E_INVALID,
                  "the layer " + layer.digest + " can't be unpacked: " + failure.what());
  }
  return reply.applied().digest();
}

void check_layer(const Blob& layer, const std::string& content_digest, const std::string& diff_id) {
  if (content_digest == diff_id) return;
  throw Failure(SKEP_E_INVALID, "the layer " + layer.digest + " is damaged: the image's config " +
                                    "expects " + diff_id);
}

}  // namespace

void unpack_image(Rpc& rpc, const std::string& snapshotter, const ImageFacts& image,
                  Leases::Scoped& lease, const Unwanted& unwanted) {
  if (image.platform != own_platform() && image.platform != "linux/") {
    throw Failure(SKEP_E_INVALID,
                  "the image is for " + image.platform + ", and this node is " + own_platform());
  }
  if (image.blobs.size() != image.diff_ids.size() + 1) {
    throw Failure(SKEP_E_INVALID, "the image's manifest and its config list different layers");
  }
  std::map<std::string, std::string> references = {{"content.config", image.id}};
  for (size_t at = 0; at < image.diff_ids.size(); ++at) {
    references["content.l." + std::to_string(at)] = image.blobs[at + 1].digest;
  }
  lease.hold("content", image.manifest.digest);
  add_references(rpc, image.manifest.digest, references);
  check_complete(rpc, image);

  const CallOptions under_lease = {.lease = lease.name()};
  std::string parent;
  for (size_t at = 0; at < image.diff_ids.size(); ++at) {
    const Blob& layer = image.blobs[at + 1];
    const std::string& diff_id = image.diff_ids[at];
    // An uncompressed layer's digest is that of its content, so it is checked even if the snapshot
    // exists.
    if (layer.media_type.ends_with("v1.tar")) check_layer(layer, layer.digest, diff_id);
    const std::string chain = chain_id(parent, diff_id);
    lease.hold("snapshots/" + snapshotter, chain);
    if (!has_snapshot(rpc, snapshotter, chain)) {
      auto prepare =
          for_snapshot<snapshots::PrepareSnapshotRequest>(snapshotter, random_name("extract"));
      prepare.set_parent(parent);
      const auto snapshot =
          rpc.call<snapshots::PrepareSnapshotResponse>("Snapshots/Prepare", prepare, under_lease);
      check_layer(layer, apply_layer(rpc, layer, snapshot, unwanted), diff_id);
      auto commit = for_snapshot<snapshots::CommitSnapshotRequest>(snapshotter, prepare.key());
      commit.set_name(chain);
      rpc.begin<google::protobuf::Empty>("Snapshots/Commit", commit, under_lease)
          .unless(RpcCode::already_exists);
    }
    parent = chain;
  }
  if (!parent.empty()) add_references(rpc, image.id, {{"snapshot." + snapshotter, parent}});
}

}  // namespace skep::containerd
