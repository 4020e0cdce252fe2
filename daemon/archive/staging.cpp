// Replaces a volume's files with all of the new ones or none, also across a crash.
//
// A volume may be a mount point, so one rename can't do that. The work is done in a staging folder
// inside the volume, whose content shows how far it has come:
//
//   1. The new files are made in `new`.
//   2. The volume's files move to `old`.
//   3. `new` is renamed to `ready`. This is the commit.
//   4. The files of `ready` move to the volume, and the staging folder is removed.
//
// tidy() is step 4. If it finds `new` instead, it moves the files of `old` back.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <cerrno>
#include <filesystem>
#include <sstream>
#include <vector>

#include "daemon/archive/files.hpp"

namespace skep::archiver {
namespace {

constexpr char kStagingPrefix[] = ".skep-restore-";
constexpr char kGarbageSuffix[] = ".garbage";
constexpr size_t kCopyIdBytesMin = 25;

bool is_staging(const std::string& name) {
  return name.starts_with(kStagingPrefix) &&
         name.size() >= sizeof kStagingPrefix - 1 + kCopyIdBytesMin;
}

Descriptor open_folder(const std::string& path) {
  return Descriptor(open(path.c_str(), O_DIRECTORY | O_NOFOLLOW));
}

Status sync_folder(const std::string& path) {
  const int result = fsync(open_folder(path).get());
  return must(result != 0 && errno == EINVAL ? 0 : result, path);  // some shares have no such call
}

Result<bool> is_there(const std::string& path) {
  struct stat about {};
  if (lstat(path.c_str(), &about) == 0) return true;
  if (errno != ENOENT) SKEP_TRY(must(-1, path));
  return false;
}

// Moves all but `staging`, and replaces nothing. NFS has no RENAME_NOREPLACE.
Status move_files(const std::string& from, const std::string& to, const std::string& staging) {
  // Some file systems skip names if a folder changes while it is read.
  for (bool moved = true; std::exchange(moved, false);) {
    SKEP_TRY(each_name(open_folder(from), from, [&](const std::string& name) -> Status {
      if (name == staging) return {};
      const std::string target = to + "/" + name;
      SKEP_TRY_ASSIGN(const bool taken, is_there(target));
      if (taken) return fail(ErrorKind::conflict, target + " is in the way of the one in " + from);
      moved = true;
      return must(rename((from + "/" + name).c_str(), target.c_str()), "moving " + name);
    }));
  }
  SKEP_TRY(sync_folder(from));
  return sync_folder(to);
}

// Those that a backup has, ACLs included. The others belong to the node or to the file system.
Result<std::vector<std::string>> attribute_names(const std::string& path) {
  std::string list(XATTR_LIST_MAX, '\0');
  std::vector<std::string> names;
  const ssize_t size = listxattr(path.c_str(), list.data(), list.size());
  if (size < 0 && errno == ENOTSUP) return names;
  SKEP_TRY(must(size, path));
  std::istringstream all(list.substr(0, static_cast<size_t>(size)));
  for (std::string name; std::getline(all, name, '\0');) {
    for (const char* prefix : {"user.", "trusted.", "system.posix_acl_"}) {
      if (name.starts_with(prefix)) names.push_back(name);
    }
  }
  return names;
}

Status clear_attributes(const std::string& path) {
  SKEP_TRY_ASSIGN(const std::vector<std::string> names, attribute_names(path));
  for (const std::string& name : names)
    SKEP_TRY(must(removexattr(path.c_str(), name.c_str()), name));
  return {};
}

Status copy_attributes(const std::string& from, const std::string& to) {
  SKEP_TRY(clear_attributes(to));
  SKEP_TRY_ASSIGN(const std::vector<std::string> names, attribute_names(from));
  std::string value(XATTR_SIZE_MAX, '\0');
  for (const std::string& name : names) {
    const ssize_t size = getxattr(from.c_str(), name.c_str(), value.data(), value.size());
    SKEP_TRY(must(size, name));
    SKEP_TRY(
        must(setxattr(to.c_str(), name.c_str(), value.data(), static_cast<size_t>(size), 0), name));
  }
  return {};
}

// Returns the time at which `from` was modified.
Result<timespec> copy_owner_and_mode(const std::string& from, const std::string& to) {
  struct stat about {};
  SKEP_TRY(must(stat(from.c_str(), &about), from));
  SKEP_TRY(must(chown(to.c_str(), about.st_uid, about.st_gid), "setting an owner"));
  SKEP_TRY(must(chmod(to.c_str(), about.st_mode & ALLPERMS), "setting a mode"));
  return about.st_mtim;
}

// The process of an earlier skepd may still be at work. Returns none if there is no such folder.
Result<Descriptor> lock_folder(const std::string& staging) {
  Descriptor folder = open_folder(staging);
  if (folder || errno != ENOENT)
    SKEP_TRY(must(folder ? flock(folder.get(), LOCK_EX) : -1, staging));
  return folder;
}

// After a failure it has another name, so that the next tidy() succeeds and the volume can be used.
Status remove_staging(const std::string& staging) {
  std::error_code error;
  std::filesystem::remove_all(staging, error);
  if (!error) return {};
  const std::string garbage = staging + kGarbageSuffix;
  SKEP_TRY(must(rename(staging.c_str(), garbage.c_str()), "removing " + staging));
  return fail(ErrorKind::internal,
              "its folder " + garbage + " can't be deleted: " + error.message());
}

// Frees the room of restores that ended in step 1 on another node. If one is still at work, it can't
// commit without `old`.
Status remove_abandoned() {
  return each_name(open_folder("."), ".", [](const std::string& name) {
    const bool is_abandoned =
        is_staging(name) && open_folder(name + "/new") && rmdir((name + "/old").c_str()) == 0;
    return is_abandoned ? remove_staging(name) : Status();
  });
}

}  // namespace

bool is_data(const std::string& name) {
  std::error_code unreadable;  // then it counts as data
  return !is_staging(name) &&
         !(name == "lost+found" && std::filesystem::is_empty(name, unreadable));
}

Status replace_files(const std::string& id, const std::function<Status()>& fill) {
  const std::string staging = kStagingPrefix + id;
  const std::string fresh = staging + "/new";
  const std::string old = staging + "/old";
  SKEP_TRY(remove_abandoned());
  for (const std::string& folder : {staging, old, fresh})
    SKEP_TRY(must(mkdir(folder.c_str(), 0700), "making a folder in the volume"));
  SKEP_TRY_ASSIGN(const Descriptor lock, lock_folder(staging));
  SKEP_TRY(clear_attributes(fresh));          // or the new files would inherit the volume's ACL
  SKEP_TRY(copy_owner_and_mode(".", fresh));  // for an archive that doesn't list "."
  const Descriptor volume = open_folder(".");
  const Status filled = enter_root(open_folder(fresh)).and_then(fill);
  SKEP_TRY(enter_root(volume));
  SKEP_TRY(filled);
  SKEP_TRY(move_files(".", old, staging));
  SKEP_TRY(must(rename(fresh.c_str(), (staging + "/ready").c_str()), staging));
  return sync_folder(staging);
}

Result<std::vector<std::string>> interrupted_copies(const std::string& path) {
  std::vector<std::string> ids;
  Descriptor folder(open(path.c_str(), O_DIRECTORY));
  if (!folder && errno == EACCES) return ids;  // a share that refuses root has had no restore
  SKEP_TRY(each_name(std::move(folder), path, [&](const std::string& name) {
    if (is_staging(name) && !name.ends_with(kGarbageSuffix))
      ids.push_back(name.substr(sizeof kStagingPrefix - 1));
    return Status();
  }));
  return ids;
}

Status tidy(const std::string& id) {
  const std::string staging = kStagingPrefix + id;
  const std::string ready = staging + "/ready";
  SKEP_TRY_ASSIGN(const Descriptor lock, lock_folder(staging));
  if (!lock) return {};
  SKEP_TRY_ASSIGN(const bool committed, is_there(ready));
  SKEP_TRY_ASSIGN(const bool has_new, is_there(staging + "/new"));
  SKEP_TRY_ASSIGN(const bool has_old, is_there(staging + "/old"));
  timespec times[] = {{0, UTIME_OMIT}, {0, UTIME_OMIT}};
  if (committed) {
    SKEP_TRY(copy_attributes(ready, "."));
    SKEP_TRY_ASSIGN(times[1], copy_owner_and_mode(ready, "."));
    SKEP_TRY(move_files(ready, ".", staging));
  } else if (has_new && has_old) {
    SKEP_TRY(move_files(staging + "/old", ".", staging));
  }
  if (const Status removed = remove_staging(staging); !removed)
    return fail(removed.error().within(committed ? "the new files are in place"
                                                 : "the old files are in place"));
  SKEP_TRY(must(utimensat(AT_FDCWD, ".", times, 0), "setting the volume's time"));
  return sync_folder(".");
}

}  // namespace skep::archiver
