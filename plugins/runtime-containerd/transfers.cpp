// Copies image data between containerd and a FIFO that the caller provides. Unpacks the layers of
// incoming images, and registers their names in containerd.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/transfers.hpp"

#include <fcntl.h>
#include <google/protobuf/empty.pb.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <map>
#include <string>

#include "cri.pb.h"
#include "github.com/containerd/containerd/api/services/content/v1/content.pb.h"
#include "github.com/containerd/containerd/api/services/diff/v1/diff.pb.h"
#include "github.com/containerd/containerd/api/services/images/v1/images.pb.h"
#include "github.com/containerd/containerd/api/services/snapshots/v1/snapshots.pb.h"
#include "runtime-containerd/image_archive.hpp"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/leases.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/free_space.hpp"

namespace skep::containerd {

namespace content = ::containerd::services::content::v1;
namespace diff = ::containerd::services::diff::v1;
namespace images = ::containerd::services::images::v1;
namespace snapshots = ::containerd::services::snapshots::v1;
using sdk::Failure;
using sdk::json;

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

// Unpacks a layer onto `snapshot`, and returns the digest of its uncompressed content.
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

// Checks an image as far as is possible without unpacking it. Adds its manifest to the containerd
// lease `lease`, and makes containerd keep the other blobs for as long as the manifest exists.
// Blocks. Throws as unpack_image() does, but accepts any platform.
void hold_image(Rpc& rpc, const ImageFacts& image, Leases::Scoped& lease) {
  if (image.blobs.size() != image.diff_ids.size() + 1) {
    throw Failure(SKEP_E_INVALID, "the image's manifest and its config list different layers");
  }
  std::map<std::string, std::string> references = {{"content.config", image.id}};
  for (size_t at = 0; at < image.diff_ids.size(); ++at) {
    const Blob& layer = image.blobs[at + 1];
    // An uncompressed layer's digest must equal its diff_id.
    if (layer.media_type.ends_with("v1.tar")) check_layer(layer, layer.digest, image.diff_ids[at]);
    references["content.l." + std::to_string(at)] = layer.digest;
  }
  lease.hold("content", image.manifest.digest);
  add_references(rpc, image.manifest.digest, references);
  check_complete(rpc, image);
}

// Turns blobs in the content store into an image that can run.
//
// containerd 1.6 leaves this to its clients. Each layer is applied to a snapshot of those below it,
// and the snapshot is named by the layers' digests (the chain id). Other images trust that name, so
// a layer whose content has another digest is refused. Labels tell the garbage collector that the
// manifest needs the config and the layers, and that the config needs the snapshots.
//
// The new snapshots live as long as `lease`, unless the manifest gets a name. Blocks. Throws
// Failure: SKEP_E_NOTFOUND for a missing blob; SKEP_E_INVALID for a damaged image, or one for
// another platform.
void unpack_image(Rpc& rpc, const std::string& snapshotter, const ImageFacts& image,
                  Leases::Scoped& lease, const Unwanted& unwanted) {
  if (image.platform != own_platform()) {
    throw Failure(SKEP_E_INVALID,
                  "the image is for " + image.platform + ", and this node is " + own_platform());
  }
  hold_image(rpc, image, lease);
  // Such an image carries a project's folder, and skepd only reads its blob.
  if (image.run_config().value("Labels", json::object()).contains("skep.never-run")) return;

  const CallOptions under_lease = {.lease = lease.name()};
  std::string parent;
  for (size_t at = 0; at < image.diff_ids.size(); ++at) {
    const Blob& layer = image.blobs[at + 1];
    const std::string& diff_id = image.diff_ids[at];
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

constexpr size_t kFifoPieceBytes = 1u << 20;
constexpr int kFifoPollMs = 200;  // how late a cancellation may be noticed

Unwanted once_finished(const PendingCall& held) {
  return [&held] { return held.finished(); };
}

class HostFifo {
 public:
  // Opens the FIFO that the request names. For writing, pass O_RDWR as `mode`: the FIFO then always
  // has a reader, so a write can't raise SIGPIPE.
  HostFifo(const PendingCall& held, int mode) : held_(held) {
    const std::string path = text_of(held.request(), "fifo");
    struct stat about = {};
    if (::stat(path.c_str(), &about) != 0 || !S_ISFIFO(about.st_mode)) {
      throw Failure(SKEP_E_INVALID, "fifo: " + path + " is no FIFO");
    }
    fd_ = Descriptor(::open(path.c_str(), mode | O_NONBLOCK | O_CLOEXEC));
    if (!fd_) throw Failure(SKEP_E_INVALID, "fifo: " + path + ": " + std::strerror(errno));
  }

  // Reads kFifoPieceBytes, or fewer at the end of the stream.
  std::string read() const {
    std::string piece(kFifoPieceBytes, '\0');
    size_t size = 0;
    while (size < piece.size()) {
      const ssize_t count = ::read(fd_.get(), piece.data() + size, piece.size() - size);
      if (count == 0) break;
      size += moved(count, POLLIN);
    }
    piece.resize(size);
    return piece;
  }
  void write(std::string_view bytes) const {
    while (!bytes.empty()) {
      bytes.remove_prefix(moved(::write(fd_.get(), bytes.data(), bytes.size()), POLLOUT));
    }
  }

 private:
  // Handles the result `count` of a read() or write(), and returns the number of bytes transferred.
  // If the call would have blocked, polls for the event `awaited` and returns 0.
  size_t moved(ssize_t count, short awaited) const {
    const int error = errno;
    if (held_.finished()) throw Failure(SKEP_E_CANCELLED, "cancelled by the host");
    if (count >= 0) return static_cast<size_t>(count);
    if (error != EAGAIN && error != EINTR) throw Failure(SKEP_E_INTERNAL, std::strerror(error));
    pollfd wanted{fd_.get(), awaited, 0};
    ::poll(&wanted, 1, kFifoPollMs);
    return 0;
  }

  const PendingCall& held_;
  Descriptor fd_;
};

}  // namespace

json Transfers::stat(const json& request) {
  json blobs = json::array();
  for (const std::string& digest : request.at("digests").get<std::vector<std::string>>()) {
    if (const auto size = blob_size(rpc_, digest)) blobs.push_back(Blob{digest, *size}.document());
  }
  return {{"blobs", blobs}};
}

json Transfers::manifest(const json& request) {
  const ImageFactsPtr image = store_.find(text_of(request, "image"));
  json blobs = json::array();
  for (const Blob& blob : image->blobs) blobs.push_back(blob.document());
  return {{"manifest", image->manifest.document()}, {"blobs", blobs}};
}

json Transfers::space() {
  const std::string path = image_folder();
  struct statvfs disk = {};
  if (::statvfs(path.c_str(), &disk) != 0) {
    throw Failure(SKEP_E_PRECONDITION,
                  "containerd's folder " + path + " can't be measured: " + std::strerror(errno));
  }
  return {{"used_bytes", (disk.f_blocks - disk.f_bfree) * disk.f_frsize},
          {"free_bytes", usable_bytes(disk)}};
}

// The folder in which containerd keeps images. The disk is measured every few seconds, and each
// request wakes several threads of containerd, so its answer is reused for a minute.
std::string Transfers::image_folder() {
  std::unique_lock lock(folder_mutex_);
  const auto now = std::chrono::steady_clock::now();
  if (!folder_.empty() && now < folder_expiry_) return folder_;
  lock.unlock();
  const auto reply = rpc_.call<::runtime::v1::ImageFsInfoResponse>(
      "/runtime.v1.ImageService/ImageFsInfo", ::runtime::v1::ImageFsInfoRequest());
  lock.lock();
  folder_ =
      reply.image_filesystems().empty() ? "" : reply.image_filesystems(0).fs_id().mountpoint();
  folder_expiry_ = now + std::chrono::minutes(1);
  return folder_;
}

json Transfers::read(const PendingCall& held) {
  const HostFifo fifo(held, O_RDWR);
  const Pieces pieces = read_blob(rpc_, text_of(held.request(), "digest"),
                                  held.request().value("offset", int64_t{0}), once_finished(held));
  for (std::string piece = pieces(); !piece.empty(); piece = pieces()) fifo.write(piece);
  return json::object();
}

json Transfers::write(const PendingCall& held) {
  const HostFifo fifo(held, O_RDONLY);
  const Leases::Scoped lease(leases_);
  const Blob blob = write_blob(
      rpc_, lease.name(), [&fifo] { return fifo.read(); }, text_of(held.request(), "digest"),
      once_finished(held));
  leases_.take_for_blob(blob.digest);
  return json::object();
}

void Transfers::put_name(const std::string& name, const Blob& target, Naming naming) {
  images::CreateImageRequest create;
  images::Image& image = *create.mutable_image();
  image.set_name(name);
  image.mutable_target()->set_digest(target.digest);
  image.mutable_target()->set_size(target.size);
  image.mutable_target()->set_media_type(target.media_type);
  // Without this label, containerd's CRI plugin would adopt the image and overwrite its labels.
  (*image.mutable_labels())["io.cri-containerd.image"] = "managed";
  if (naming == Naming::replace_and_keep) (*image.mutable_labels())[kKeepLabel] = "true";
  auto created = rpc_.begin<images::CreateImageResponse>("Images/Create", create);
  if (created.unless(RpcCode::already_exists) || naming == Naming::if_absent) return;
  images::UpdateImageRequest update;
  *update.mutable_image() = image;
  rpc_.call<images::UpdateImageResponse>("Images/Update", update);
}

json Transfers::tag(const PendingCall& held) {
  const std::string source = text_of(held.request(), "image");
  const std::string name = normalise_reference(text_of(held.request(), "name"));
  if (name.starts_with("sha256:")) throw Failure(SKEP_E_INVALID, "name: an id is no name");
  const Naming naming =
      held.request().value("keep", false) ? Naming::replace_and_keep : Naming::replace;
  if (const std::optional<Blob> target = store_.target_of(source)) {
    put_name(name, *target, naming);
    return json::object();
  }
  if (!source.starts_with("sha256:") || !blob_size(rpc_, source)) {
    throw Failure(SKEP_E_NOTFOUND, "No such image: " + source);
  }
  Leases::Scoped lease(leases_);
  const ImageFactsPtr image = store_.facts(source);
  unpack_image(rpc_, config_.snapshotter, *image, lease, once_finished(held));
  put_name(image->id, image->manifest, Naming::if_absent);
  put_name(name, image->manifest, naming);
  leases_.end_for_blob(image->manifest.digest);
  for (const Blob& blob : image->blobs) leases_.end_for_blob(blob.digest);
  return json::object();
}

json Transfers::load(const PendingCall& held) {
  const HostFifo fifo(held, O_RDONLY);
  const Unwanted unwanted = once_finished(held);
  Leases::Scoped lease(leases_);
  const ArchiveStore files = {
      [&](const Pieces& pieces, const std::string& expected) {
        return write_blob(rpc_, lease.name(), pieces, expected, unwanted);
      },
      [&](const std::string& digest) { return read_blob(rpc_, digest, 0, unwanted); }};
  const bool unnamed = held.request().value("unnamed", false);
  const auto is_foreign = [unnamed](const ImageFacts& image) {
    return unnamed && image.platform.starts_with("linux/") && image.platform != own_platform();
  };
  std::vector<std::pair<std::string, ImageFactsPtr>> found;  // each with its name
  try {
    const Pieces input = [&fifo] { return fifo.read(); };
    for (const ArchivedImage& one :
         read_archive(input, files, unnamed ? Platforms::all : Platforms::own)) {
      const ImageFactsPtr image = store_.facts(one.manifest.digest);
      found.emplace_back(one.name, image);
      if (is_foreign(*image)) {
        hold_image(rpc_, *image, lease);
      } else {
        unpack_image(rpc_, config_.snapshotter, *image, lease, unwanted);
      }
    }
  } catch (const Failure& failure) {
    // A missing blob means that the archive is invalid.
    throw Failure(failure.code() == SKEP_E_NOTFOUND ? SKEP_E_INVALID : failure.code(),
                  failure.what());
  }
  if (unwanted()) throw Failure(SKEP_E_CANCELLED, "cancelled by the host");
  json loaded = json::array();
  for (const auto& [name, image] : found) {
    Blob manifest = image->manifest;
    if (is_foreign(*image)) {
      leases_.take_for_blob(manifest.digest);
    } else {
      put_name(image->id, manifest, unnamed ? Naming::if_absent : Naming::replace_and_keep);
      manifest = store_.find(image->id)->manifest;  // the node may have it in another compression
    }
    loaded.push_back(json{{"id", image->id},
                          {"architecture", image->architecture},
                          {"manifest", manifest.document()}});
    if (name.empty()) continue;
    if (!unnamed) put_name(name, image->manifest, Naming::replace_and_keep);
    loaded.back()["name"] = name;
  }
  return {{"images", loaded}};
}

json Transfers::save(const PendingCall& held) {
  const HostFifo fifo(held, O_RDWR);
  Leases::Scoped lease(leases_);  // someone may remove an image meanwhile
  std::vector<ArchivedImage> wanted;
  for (const std::string& given : held.request().at("images").get<std::vector<std::string>>()) {
    const ImageFactsPtr image = store_.find(given);
    lease.hold("content", image->manifest.digest);
    check_complete(rpc_, *image);
    const bool is_tag = given.find("sha256:") == std::string::npos;
    wanted.push_back({is_tag ? normalise_reference(given) : "", image->manifest, image->blobs});
  }
  ArchiveStore files;
  files.read = [&](const std::string& digest) {
    return read_blob(rpc_, digest, 0, once_finished(held));
  };
  write_archive(wanted, files, [&fifo](std::string_view bytes) { fifo.write(bytes); });
  return json::object();
}

}  // namespace skep::containerd
