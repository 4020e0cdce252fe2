// Walks a container's tree by descriptors, and writes it in GNU tar's format, which has no limit on
// names and sizes and keeps a name's bytes as they are.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <map>
#include <memory>

#include "runtime-containerd/copy/copy.hpp"

namespace skep::copy {
namespace {

constexpr int kDepthMax = 400;  // each level holds two descriptors

class Packer {
 public:
  // The archive is never freed: after an error, that would write the mark of a complete one.
  Packer(const Root& root, int fifo) : root_(root), fifo_(fifo) {
    check(archive_write_set_format_gnutar(archive_));
    check(archive_write_set_bytes_per_block(archive_, static_cast<int>(kPieceBytes)));
    check(archive_write_set_bytes_in_last_block(archive_, 1));
    check(archive_write_open(archive_, this, nullptr, &send, nullptr));
  }

  void add(const Descriptor& file, const std::string& name, int depth) {
    struct stat about {};
    must(fstat(file.get(), &about), name);
    const mode_t mode = about.st_mode;
    if (S_ISCHR(mode) || S_ISBLK(mode) || S_ISSOCK(mode)) return;
    const bool stored = root_.stores(file);
    if (!stored && !S_ISDIR(mode)) return;
    const bool has_data = write_header(file, name, about);
    if (has_data) write_data(file, name, about.st_size);
    if (!stored || !S_ISDIR(mode)) return;
    if (depth == kDepthMax) throw Failure(SKEP_E_INVALID, "the folders are nested too deeply");
    for (const fs::directory_entry& entry : fs::directory_iterator(path_of(file))) {
      const std::string own = entry.path().filename().string();
      const Descriptor child(openat(file.get(), own.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
      if (!child && errno != ENOENT) throw failed(name + "/" + own);
      if (child) add(child, name + "/" + own, depth + 1);
    }
  }

  void finish() { check(archive_write_close(archive_)); }

 private:
  static la_ssize_t send(archive* to, void* context, const void* bytes, size_t size) {
    const Packer& self = *static_cast<Packer*>(context);
    while (self.root_.wait_for(self.fifo_, POLLOUT)) {
      const ssize_t sent = write(self.fifo_, bytes, size);
      if (sent > 0) return sent;
      if (errno != EAGAIN) break;
    }
    archive_set_error(to, EPIPE, "its reader has gone");
    return -1;
  }

  void check(la_ssize_t result) const {
    if (result >= ARCHIVE_WARN) return;
    root_.check_unchanged();
    const char* why = archive_error_string(archive_);
    throw Failure(SKEP_E_INTERNAL, std::string("writing the archive: ") + (why ? why : "failed"));
  }

  // Returns whether the file's bytes must follow.
  bool write_header(const Descriptor& file, const std::string& name, const struct stat& about) {
    const std::unique_ptr<archive_entry, decltype(&archive_entry_free)> entry(archive_entry_new(),
                                                                              &archive_entry_free);
    archive_entry_copy_stat(entry.get(), &about);
    archive_entry_copy_pathname(entry.get(), (S_ISDIR(about.st_mode) ? name + "/" : name).c_str());
    bool has_data = S_ISREG(about.st_mode);
    if (S_ISLNK(about.st_mode)) {
      char target[PATH_MAX + 1] = {};
      must(readlinkat(file.get(), "", target, PATH_MAX), name);
      archive_entry_copy_symlink(entry.get(), target);
    } else if (has_data && about.st_nlink > 1) {
      const auto [first, is_new] = linked_.emplace(std::pair(about.st_dev, about.st_ino), name);
      if (!is_new) archive_entry_copy_hardlink(entry.get(), first->second.c_str());
      has_data = is_new;
    }
    check(archive_write_header(archive_, entry.get()));
    return has_data;
  }

  void write_data(const Descriptor& file, const std::string& name, off_t left) {
    const Descriptor data(must(open(path_of(file).c_str(), O_RDONLY | O_CLOEXEC), name));
    while (left > 0) {
      const size_t wanted = std::min(static_cast<size_t>(left), piece_.size());
      const int got = must(read(data.get(), piece_.data(), wanted), name);
      if (got == 0) throw Failure(SKEP_E_BUSY, name + " became shorter during the copy");
      const la_ssize_t taken =
          archive_write_data(archive_, piece_.data(), static_cast<size_t>(got));
      check(taken == got ? ARCHIVE_OK : ARCHIVE_FATAL);
      left -= got;
    }
  }

  const Root& root_;
  const int fifo_;
  archive* const archive_ = archive_write_new();
  std::map<std::pair<dev_t, ino_t>, std::string> linked_;  // the first name of each file
  std::string piece_ = std::string(kPieceBytes, '\0');
};

}  // namespace

void pack(const Root& root, const Found& found, int fifo) {
  Packer packer(root, fifo);
  packer.add(found.file, found.name, 0);
  root.check_unchanged();
  packer.finish();
}

}  // namespace skep::copy
