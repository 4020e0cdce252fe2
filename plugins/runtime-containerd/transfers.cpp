// Moves images between the host's FIFO and containerd, and writes the records that name them.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/transfers.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "cri.pb.h"
#include "github.com/containerd/containerd/api/services/images/v1/images.pb.h"
#include "runtime-containerd/image_archive.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"
#include "runtime-containerd/unpack.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/free_space.hpp"

namespace skep::containerd {

namespace images = ::containerd::services::images::v1;
using sdk::Failure;
using sdk::json;

namespace {

constexpr size_t kFifoPieceBytes = 1u << 20;
constexpr int kFifoPollMs = 200;  // how late a cancellation may be noticed

Unwanted once_finished(const Held& held) {
  return [&held] { return held.finished(); };
}

class HostFifo {
 public:
  // Opens the request's FIFO. To write, pass O_RDWR, which prevents SIGPIPE.
  HostFifo(const Held& held, int mode) : held_(held) {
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
  // Takes the result of a read or a write, and waits if that would have blocked.
  size_t moved(ssize_t count, short awaited) const {
    const int error = errno;
    if (held_.finished()) throw Failure(SKEP_E_CANCELLED, "cancelled by the host");
    if (count >= 0) return static_cast<size_t>(count);
    if (error != EAGAIN && error != EINTR) throw Failure(SKEP_E_INTERNAL, std::strerror(error));
    pollfd wanted{fd_.get(), awaited, 0};
    ::poll(&wanted, 1, kFifoPollMs);
    return 0;
  }

  const Held& held_;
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
  const auto reply = rpc_.call<::runtime::v1::ImageFsInfoResponse>(
      "/runtime.v1.ImageService/ImageFsInfo", ::runtime::v1::ImageFsInfoRequest());
  const std::string path =
      reply.image_filesystems().empty() ? "" : reply.image_filesystems(0).fs_id().mountpoint();
  struct statvfs disk = {};
  if (::statvfs(path.c_str(), &disk) != 0) {
    throw Failure(SKEP_E_PRECONDITION,
                  "containerd's folder " + path + " can't be measured: " + std::strerror(errno));
  }
  return {{"used_bytes", (disk.f_blocks - disk.f_bfree) * disk.f_frsize},
          {"free_bytes", usable_bytes(disk)}};
}

json Transfers::read(const Held& held) {
  const HostFifo fifo(held, O_RDWR);
  const Pieces pieces = read_blob(rpc_, text_of(held.request(), "digest"),
                                  held.request().value("offset", int64_t{0}), once_finished(held));
  for (std::string piece = pieces(); !piece.empty(); piece = pieces()) fifo.write(piece);
  return json::object();
}

json Transfers::write(const Held& held) {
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
  // Without this label, CRI would adopt the record and overwrite its labels.
  (*image.mutable_labels())["io.cri-containerd.image"] = "managed";
  if (naming == Naming::replace_and_keep) (*image.mutable_labels())[kKeepLabel] = "true";
  auto created = rpc_.begin<images::CreateImageResponse>("Images/Create", create);
  if (created.unless(RpcCode::already_exists) || naming == Naming::if_absent) return;
  images::UpdateImageRequest update;
  *update.mutable_image() = image;
  rpc_.call<images::UpdateImageResponse>("Images/Update", update);
}

json Transfers::tag(const Held& held) {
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

json Transfers::load(const Held& held) {
  const HostFifo fifo(held, O_RDONLY);
  const Unwanted unwanted = once_finished(held);
  Leases::Scoped lease(leases_);
  const ArchiveStore files = {
      [&](const Pieces& pieces, const std::string& expected) {
        return write_blob(rpc_, lease.name(), pieces, expected, unwanted);
      },
      [&](const std::string& digest) { return read_blob(rpc_, digest, 0, unwanted); }};
  std::vector<std::pair<std::string, ImageFactsPtr>> found;  // each with its name
  try {
    for (const ArchivedImage& image : read_archive([&fifo] { return fifo.read(); }, files)) {
      found.emplace_back(image.name, store_.facts(image.manifest.digest));
      unpack_image(rpc_, config_.snapshotter, *found.back().second, lease, unwanted);
    }
  } catch (const Failure& failure) {
    // A missing blob means that the archive is invalid.
    throw Failure(failure.code() == SKEP_E_NOTFOUND ? SKEP_E_INVALID : failure.code(),
                  failure.what());
  }
  if (unwanted()) throw Failure(SKEP_E_CANCELLED, "cancelled by the host");
  const bool unnamed = held.request().value("unnamed", false);
  json loaded = json::array();
  for (const auto& [name, image] : found) {
    put_name(image->id, image->manifest, unnamed ? Naming::if_absent : Naming::replace_and_keep);
    loaded.push_back(json{{"id", image->id}});
    if (name.empty()) continue;
    if (!unnamed) put_name(name, image->manifest, Naming::replace_and_keep);
    loaded.back()["name"] = name;
  }
  return {{"images", loaded}};
}

json Transfers::save(const Held& held) {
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
