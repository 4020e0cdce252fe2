// Extracts a tar archive, plain or compressed, into a container. libarchive only parses it.
//
// Everything but a folder is made under a temporary name, and then renamed. So an archive that breaks
// off leaves no part of a file, and the old one stays. Entries before the error stay too.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/random.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <memory>

#include "runtime-containerd/copy/copy.hpp"

namespace skep::copy {
namespace {

class Unpacker {
 public:
  Unpacker(const Root& root, const json& job, fs::path folder, int fifo)
      : root_(root), job_(job), folder_(std::move(folder)), fifo_(fifo) {
    uint64_t number = 0;
    must(getrandom(&number, sizeof number, 0), "getrandom");
    draft_ = ".skep-copy-" + std::to_string(number);
  }

  void run() {
    for (const auto support : {archive_read_support_format_tar, archive_read_support_format_empty,
                               archive_read_support_filter_gzip, archive_read_support_filter_bzip2,
                               archive_read_support_filter_xz, archive_read_support_filter_zstd}) {
      check(support(archive_.get()));
    }
    check(archive_read_open(archive_.get(), this, nullptr, &receive, nullptr));
    archive_entry* entry = nullptr;
    while (check(archive_read_next_header(archive_.get(), &entry)) != ARCHIVE_EOF) add(entry);
    // The host must get rid of the padding after the archive's end.
    const void* unused = nullptr;
    while (receive(archive_.get(), this, &unused) > 0) {
    }
    for (const auto& [path, time] : folder_times_) {
      const timespec times[] = {time, time};
      const Descriptor folder = root_.find(path, O_DIRECTORY | O_NOFOLLOW);
      if (folder) must(utimensat(folder.get(), ".", times, 0), path);
    }
  }

 private:
  // Reads first: a FIFO whose writer left before it was opened never becomes readable.
  static la_ssize_t receive(archive* from, void* context, const void** bytes) {
    Unpacker& self = *static_cast<Unpacker*>(context);
    *bytes = self.piece_.data();
    do {
      const ssize_t got = read(self.fifo_, self.piece_.data(), self.piece_.size());
      if (got >= 0) return got;
    } while (errno == EAGAIN && self.root_.wait_for(self.fifo_, POLLIN));
    archive_set_error(from, EPIPE, "it can't be read");
    return -1;
  }

  // A warning says that a name isn't ASCII. Its bytes are used as they are.
  int check(int result) const {
    if (result >= ARCHIVE_OK || result == ARCHIVE_WARN) return result;
    root_.check_unchanged();
    const char* why = archive_error_string(archive_.get());
    throw Failure(SKEP_E_INVALID, std::string("bad archive: ") + (why ? why : "it is truncated"));
  }

  // Where a name of the archive belongs.
  fs::path place_of(const char* name) const {
    if (name && std::strlen(name) >= PATH_MAX) {
      throw Failure(SKEP_E_INVALID, "bad archive: a name has more than 4095 bytes");
    }
    fs::path place = folder_;
    for (const fs::path& part : fs::path(name ? name : "").relative_path().lexically_normal()) {
      if (part == "..") {
        throw Failure(SKEP_E_INVALID,
                      "bad archive: " + std::string(name) + " leads out of the destination");
      }
      if (!part.empty() && part != ".") place /= part;
    }
    return place;
  }

  void add(archive_entry* entry) {
    const fs::path path = place_of(archive_entry_pathname(entry));
    const bool is_folder = archive_entry_filetype(entry) == AE_IFDIR;
    if (path == folder_ && is_folder) return;
    if (path == folder_) throw Failure(SKEP_E_INVALID, "bad archive: a file has no name");
    const Descriptor parent = root_.make_folders(path.parent_path());
    if (!root_.stores(parent)) throw Failure(SKEP_E_INVALID, path.string() + " can't be written");
    const std::string name = path.filename().string();
    struct statx old {};
    const bool exists =
        statx(parent.get(), name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &old) == 0;
    const bool differs = exists && S_ISDIR(old.stx_mode) != is_folder;
    // The kernel protects only the mount points of our own namespace. It would unmount this one.
    if (exists && (old.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 && (differs || !is_folder)) {
      throw Failure(SKEP_E_INVALID, "cannot overwrite " + path.string() + ": it is a mount point");
    }
    if (differs) {
      if (job_.value("keep_kinds", false)) {
        throw Failure(SKEP_E_INVALID,
                      "cannot overwrite " + path.string() + ": only one of the two is a directory");
      }
      must(unlinkat(parent.get(), name.c_str(), is_folder ? 0 : AT_REMOVEDIR), path);
    }
    if (is_folder) return add_folder(entry, parent.get(), path);
    // Also after a success: a rename does nothing if both names are links to one file.
    const std::shared_ptr<void> cleanup(nullptr,
                                        [&](void*) { unlinkat(parent.get(), draft_.c_str(), 0); });
    make_draft(entry, parent.get(), path);
    must(renameat(parent.get(), draft_.c_str(), parent.get(), name.c_str()), path);
  }

  void add_folder(archive_entry* entry, int parent, const fs::path& path) {
    if (mkdirat(parent, path.filename().c_str(), 0700) != 0 && errno != EEXIST) throw failed(path);
    const Descriptor folder(must(
        openat(parent, path.filename().c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC),
        path));
    if (!root_.stores(folder)) return;  // the owner and mode of /sys are the whole node's
    set_owner_and_mode(entry, folder, path);
    folder_times_.emplace_back(path, time_of(entry));  // its entries would change it
  }

  void make_draft(archive_entry* entry, int parent, const fs::path& path) {
    const char* draft = draft_.c_str();
    const mode_t type = archive_entry_filetype(entry);
    if (const char* other = archive_entry_hardlink(entry)) {
      const fs::path first = place_of(other);
      const Descriptor from = root_.find(first.parent_path(), O_DIRECTORY);
      if (from && linkat(from.get(), first.filename().c_str(), parent, draft, 0) == 0) return;
      throw Failure(SKEP_E_INVALID, failed("can't link to " + first.string()).what());
    }
    if (type == AE_IFREG) {
      Descriptor file(
          must(openat(parent, draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), path));
      write_data(entry, file, path);
      set_owner_and_mode(entry, file, path);
      must(close(file.release()), path);  // NFS reports a failed write here
    } else if (type == AE_IFIFO || (type == AE_IFLNK && archive_entry_symlink(entry))) {
      must(type == AE_IFIFO ? mkfifoat(parent, draft, archive_entry_perm(entry))
                            : symlinkat(archive_entry_symlink(entry), parent, draft),
           path);
      must(fchownat(parent, draft, uid_of(entry), gid_of(entry), AT_SYMLINK_NOFOLLOW), path);
    } else {
      throw Failure(SKEP_E_INVALID, "bad archive: " + path.string() + " would be a device");
    }
    const timespec times[] = {time_of(entry), time_of(entry)};
    must(utimensat(parent, draft, times, AT_SYMLINK_NOFOLLOW), path);
  }

  void write_data(archive_entry* entry, const Descriptor& file, const fs::path& path) {
    const void* bytes = nullptr;
    size_t size = 0;
    la_int64_t at = 0;
    while (check(archive_read_data_block(archive_.get(), &bytes, &size, &at)) != ARCHIVE_EOF) {
      for (size_t done = 0; done < size;) {
        const char* rest = static_cast<const char*>(bytes) + done;
        done += static_cast<size_t>(
            must(pwrite(file.get(), rest, size - done, at + static_cast<off_t>(done)), path));
      }
    }
    if (archive_entry_sparse_count(entry) > 0) {
      must(ftruncate(file.get(), archive_entry_size(entry)), path);  // it may end in a hole
    }
  }

  // In this order, because a change of the owner clears the set-user-ID bit.
  void set_owner_and_mode(archive_entry* entry, const Descriptor& file,
                          const fs::path& path) const {
    must(fchown(file.get(), uid_of(entry), gid_of(entry)), path);
    must(fchmod(file.get(), archive_entry_perm(entry)), path);
  }

  uid_t uid_of(archive_entry* entry) const {
    if (job_.value("as_user", false)) return job_.at("user").value("uid", 0U);
    return static_cast<uid_t>(archive_entry_uid(entry));
  }
  gid_t gid_of(archive_entry* entry) const {
    if (job_.value("as_user", false)) return job_.at("user").value("gid", 0U);
    return static_cast<gid_t>(archive_entry_gid(entry));
  }
  static timespec time_of(archive_entry* entry) {
    return {archive_entry_mtime(entry), archive_entry_mtime_nsec(entry)};
  }

  const Root& root_;
  const json& job_;
  const fs::path folder_;
  const int fifo_;
  std::string draft_;
  std::string piece_ = std::string(kPieceBytes, '\0');
  std::vector<std::pair<fs::path, timespec>> folder_times_;
  const std::unique_ptr<archive, decltype(&archive_read_free)> archive_{archive_read_new(),
                                                                        &archive_read_free};
};

}  // namespace

void unpack(const Root& root, const json& job, int fifo) {
  const Found folder(root, job.at("path").get<std::string>() + "/");
  Unpacker(root, job, folder.path, fifo).run();
  root.check_unchanged();
}

}  // namespace skep::copy
