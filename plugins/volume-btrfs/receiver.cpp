// Each command is one system call, apart from writes and clones.
// SPDX-License-Identifier: Apache-2.0
#include "receiver.hpp"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

#include <cstring>

#include "file_flags.hpp"
#include "sdk/os/files.hpp"

namespace skep::volume_btrfs {
namespace {

constexpr off_t kCopyBytes = 64 << 10;
constexpr const char* kCompression = "btrfs.compression";  // the attribute c of `chattr`

// A name in an open folder.
struct Place {
  // An empty `path` is `top` itself.
  Place(const Descriptor& top, const std::string& path) {
    const size_t start = path.rfind('/') + 1;
    name = path.empty() ? "." : path.substr(start);
    if (name.empty() || name == "..") refuse_stream("a path ends in no file's name");
    const open_how how{.flags = O_PATH | O_DIRECTORY | O_CLOEXEC,
                       .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
    const std::string parent = path.substr(0, start) + ".";
    folder = Descriptor(
        static_cast<int>(syscall(SYS_openat2, top.get(), parent.c_str(), &how, sizeof how)));
    check(folder.get() >= 0, "find", path);
  }

  mode_t type() const {
    struct stat about {};
    check(fstatat(folder.get(), name.c_str(), &about, AT_SYMLINK_NOFOLLOW) == 0, "find", name);
    return about.st_mode & S_IFMT;
  }

  Descriptor open(int access) const {
    if (const mode_t found = type(); found != S_IFREG && found != S_IFDIR)
      refuse_stream("it would open a link or a device");
    Descriptor file(openat(folder.get(), name.c_str(), access | O_NOFOLLOW | O_CLOEXEC));
    check(file.get() >= 0, "open", name);
    return file;
  }

  // For the calls that take no folder.
  std::string path() const { return "/proc/self/fd/" + std::to_string(folder.get()) + "/" + name; }

  Descriptor folder;
  std::string name;
};

off_t offset_in(const Command& command, Field type) {
  const uint64_t number = command.number(type);
  if (number > INT64_MAX) refuse_stream("an offset is too large");
  return static_cast<off_t>(number);
}

// Where a range of a file ends.
off_t end_of(off_t offset, off_t size) {
  if (size > INT64_MAX - offset) refuse_stream("a file is too large");
  return offset + size;
}

int change_xattr(const Command& command, const Place& place) {
  const std::string name = command.text(Field::xattr_name);
  const bool sets = command.verb() == Verb::set_xattr;
  const std::string_view value = sets ? command.field(Field::xattr_data) : "";
  const int result =
      sets ? lsetxattr(place.path().c_str(), name.c_str(), value.data(), value.size(), 0)
           : lremovexattr(place.path().c_str(), name.c_str());
  // The attribute C removes this one, and then keeps it off.
  const bool is_moot = result != 0 && name == kCompression && errno == (sets ? EINVAL : ENODATA);
  return is_moot ? 0 : result;
}

}  // namespace

Receiver::Receiver(Transfer transfer, fs::path target, std::string name)
    : transfer_(std::move(transfer)), target_(std::move(target)), name_(std::move(name)) {}

void Receiver::apply(const Command& command) {
  command.verify_checksum();
  const Verb verb = command.verb();
  if (has_ended_) refuse_stream("it goes on after its end");
  if (!top_) return begin(command);
  try {
    if (verb == Verb::write || verb == Verb::clone || verb == Verb::truncate)
      return change_content(command, command.text(Field::path));
    file_.reset();  // its path may come to name another file
    has_ended_ = verb == Verb::end;
    if (!has_ended_) change_entry(command, command.text(Field::path));
  } catch (const std::system_error& error) {
    for (const int of_node : {ENOSPC, EDQUOT, EIO, EROFS, ENOMEM, EMFILE, ENFILE}) {
      if (error.code().value() == of_node) throw;
    }
    refuse_stream(error.what());
  }
}

void Receiver::begin(const Command& command) {
  const bool has_base = command.verb() == Verb::snapshot;
  if ((!has_base && command.verb() != Verb::subvol) || command.field(Field::path) != name_)
    refuse_stream("it has no snapshot " + name_);
  uuid_ = command.field(Field::uuid);
  if (has_base) {
    if (transfer_.base.empty()) refuse_stream("it needs a base");
    base_uuid_ = command.field(Field::clone_uuid);
    base_ = open_folder(transfer_.base);
    snapshot_subvolume(transfer_.base, target_, Access::writable);
  } else {
    create_subvolume(target_);
  }
  top_ = open_folder(target_);
}

void Receiver::change_content(const Command& command, const std::string& path) {
  if (!file_ || path != file_path_) file_ = Place(top_, path).open(O_WRONLY);
  file_path_ = path;
  if (command.verb() == Verb::write) {
    write(offset_in(command, Field::file_offset), command.field(Field::data));
  } else if (command.verb() == Verb::clone) {
    clone(command);
  } else {
    check(ftruncate(file_.get(), offset_in(command, Field::size)) == 0, "resize", path);
  }
}

void Receiver::change_entry(const Command& command, const std::string& path) const {
  const Place place(top_, path);
  const int folder = place.folder.get();
  const char* const name = place.name.c_str();
  const auto must = [&](int result) { check(result == 0, "change", path); };
  // A stream makes each file in the top folder, whose ACL and compression it must not inherit.
  const auto must_make = [&](int result) {
    must(result);
    for (const char* one : {"system.posix_acl_access", "system.posix_acl_default", kCompression}) {
      if (lremovexattr(place.path().c_str(), one) != 0 && errno != ENODATA && errno != ENOTSUP)
        must(-1);
    }
  };
  switch (command.verb()) {
    case Verb::mkfile:
      return must_make(mknodat(folder, name, S_IFREG | 0600, 0));
    case Verb::mkdir:
      return must_make(mkdirat(folder, name, 0700));
    case Verb::mknod:
    case Verb::mkfifo:
    case Verb::mksock:
      return must_make(
          mknodat(folder, name, command.number(Field::mode) & S_IFMT, command.number(Field::rdev)));
    case Verb::symlink:
      return must(symlinkat(command.text(Field::path_link).c_str(), folder, name));
    case Verb::rename: {
      const Place to(top_, command.text(Field::path_to));
      return must(renameat(folder, name, to.folder.get(), to.name.c_str()));
    }
    case Verb::link: {
      const Place first(top_, command.text(Field::path_link));
      return must(linkat(first.folder.get(), first.name.c_str(), folder, name, 0));
    }
    case Verb::unlink:
      return must(unlinkat(folder, name, 0));
    case Verb::rmdir:
      return must(unlinkat(folder, name, AT_REMOVEDIR));
    case Verb::set_xattr:
    case Verb::remove_xattr:
      return must(change_xattr(command, place));
    case Verb::chmod:
      if (place.type() == S_IFLNK) refuse_stream("it would change a mode through a link");
      return must(fchmodat(folder, name, command.number(Field::mode) & ALLPERMS, 0));
    case Verb::chown:
      return must(fchownat(folder, name, static_cast<uid_t>(command.number(Field::uid)),
                           static_cast<gid_t>(command.number(Field::gid)), AT_SYMLINK_NOFOLLOW));
    case Verb::utimes: {
      const std::array times = {command.time(Field::atime), command.time(Field::mtime)};
      return must(utimensat(folder, name, times.data(), AT_SYMLINK_NOFOLLOW));
    }
    case Verb::fileattr:
      return set_flags(place.open(O_RDONLY), command.number(Field::fileattr), path);
    default:
      refuse_stream("a command is unknown, or out of place");
  }
}

void Receiver::write(off_t offset, std::string_view bytes) const {
  const bool is_hole =
      bytes.starts_with('\0') && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0;
  if (!is_hole) return os::must(os::write_all(file_.get(), bytes, file_path_, offset));
  const off_t end = end_of(offset, std::ssize(bytes));
  struct stat about {};
  check(fstat(file_.get(), &about) == 0 &&
            (offset >= about.st_size ||
             fallocate(file_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
                       end - offset) == 0) &&
            (end <= about.st_size || ftruncate(file_.get(), end) == 0),
        "make a hole in", file_path_);
}

void Receiver::clone(const Command& command) const {
  const std::string_view uuid = command.field(Field::clone_uuid);
  if (uuid != uuid_ && (!base_ || uuid != base_uuid_))
    refuse_stream("it would clone from another subvolume");
  const std::string path = command.text(Field::clone_path);
  const Descriptor source = Place(uuid == uuid_ ? top_ : base_, path).open(O_RDONLY | O_NOATIME);
  file_clone_range range{source.get(), command.number(Field::clone_offset),
                         command.number(Field::clone_len), command.number(Field::file_offset)};
  if (ioctl(file_.get(), FICLONERANGE, &range) == 0) return;
  // Two files can't share blocks if only one has the attribute C, which a copy's older files may lack.
  check(errno == EINVAL, "clone", path);
  const off_t from = offset_in(command, Field::clone_offset);
  const off_t to = offset_in(command, Field::file_offset);
  const off_t size = offset_in(command, Field::clone_len);
  for (off_t done = 0; done < size;) {
    transfer_.may_go_on();
    const auto wanted = static_cast<size_t>(std::min(kCopyBytes, size - done));
    const std::string piece =
        os::must(os::read_up_to(source.get(), wanted, path, end_of(from, done)));
    if (piece.empty()) refuse_stream("it would clone beyond a file's end");
    write(end_of(to, done), piece);
    done += std::ssize(piece);
  }
}

}  // namespace skep::volume_btrfs
