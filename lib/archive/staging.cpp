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
#include "lib/archive/staging.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <cerrno>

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

// Moves everything in the folder `from` to the folder `to`, except the entry named `staging`. Fails
// if a target exists. That is checked before each rename, because NFS lacks RENAME_NOREPLACE.
Status move_files(const std::string& from, const std::string& to, const std::string& staging) {
  // Repeat until nothing moves: some file systems skip names if a folder changes while it is read.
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

// Returns a folder's ACLs and its "user." and "trusted." extended attributes. The other attributes
// are left out, because they are specific to the node or the file system.
Result<Attributes> user_attributes(const std::string& path) {
  std::optional<Attributes> all = attributes_of(path);
  SKEP_TRY(must(all ? 0 : -1, path));
  std::erase_if(*all, [](const auto& one) {
    return !one.first.starts_with("user.") && !one.first.starts_with("trusted.") &&
           one.first != kAccessAcl && one.first != kDefaultAcl;
  });
  return *all;
}

Status replace_attributes(const std::string& path, const Attributes& wanted) {
  SKEP_TRY_ASSIGN(const Attributes present, user_attributes(path));
  for (const auto& [name, value] : present)
    SKEP_TRY(must(removexattr(path.c_str(), name.c_str()), name));
  for (const auto& [name, value] : wanted)
    SKEP_TRY(must(setxattr(path.c_str(), name.c_str(), value.data(), value.size(), 0), name));
  return {};
}

// Gives `to` the owner and mode of `from`. Returns the modification time of `from`.
Result<timespec> copy_owner_and_mode(const std::string& from, const std::string& to) {
  struct stat about {};
  SKEP_TRY(must(stat(from.c_str(), &about), from));
  SKEP_TRY(must(chown(to.c_str(), about.st_uid, about.st_gid), "setting an owner"));
  SKEP_TRY(must(chmod(to.c_str(), about.st_mode & ALLPERMS), "setting a mode"));
  return about.st_mtim;
}

// Locks the staging folder, because a process started before skepd restarted may still be working
// in it. Returns an empty Descriptor if the folder doesn't exist.
Result<Descriptor> lock_folder(const std::string& staging) {
  Descriptor folder = open_folder(staging);
  if (folder || errno != ENOENT)
    SKEP_TRY(must(folder ? flock(folder.get(), LOCK_EX) : -1, staging));
  return folder;
}

// Removes a restore's staging folder. If it can't be deleted, renames it and returns an error. The
// next tidy() then doesn't fail on the same folder, so the volume becomes usable again.
Status remove_staging(const std::string& staging) {
  std::error_code error;
  fs::remove_all(staging, error);
  if (!error) return {};
  const std::string garbage = staging + kGarbageSuffix;
  SKEP_TRY(must(rename(staging.c_str(), garbage.c_str()), "removing " + staging));
  return fail(ErrorKind::internal,
              "its folder " + garbage + " can't be deleted: " + error.message());
}

// Removes the half-written staging folders that other nodes left in this volume while restoring a
// backup. A restore has three steps: write the files into the subfolder `new`, move the volume's
// files to `old`, and install the new files. In case it is still running, remove its empty `old`
// first. It then fails at step two, and can't install files that we have partly deleted.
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
  if (!is_staging(name))
    return name != "lost+found" || !open_folder(name) || !fs::is_empty(name, unreadable);
  bool has_others = false;
  const Status listed = each_name(open_folder(name), name, [&](const std::string& inner) {
    has_others |= inner != "new" && inner != "old" && inner != "ready";
    return Status();
  });
  return has_others || !listed;
}

// Returns the lock of the staging folder.
static Result<Descriptor> fill_staging(const std::string& staging,
                                       const std::function<Status(const Tree&)>& fill) {
  const std::string fresh = staging + "/new";
  const std::string old = staging + "/old";
  SKEP_TRY(remove_abandoned());
  for (const std::string& folder : {staging, old, fresh})
    SKEP_TRY(must(mkdir(folder.c_str(), 0700), "making a folder in the volume"));
  SKEP_TRY_ASSIGN(Descriptor lock, lock_folder(staging));
  SKEP_TRY(replace_attributes(fresh, {}));    // or the new files would inherit the volume's ACL
  SKEP_TRY(copy_owner_and_mode(".", fresh));  // for an archive that doesn't list "."
  const Descriptor volume = open_folder(".");
  const Tree staged{open_folder(fresh)};
  SKEP_TRY(must(staged.root ? fchdir(staged.root.get()) : -1, fresh));
  const Status filled = fill(staged);
  SKEP_TRY(must(fchdir(volume.get()), "entering the volume"));
  SKEP_TRY(filled);
  return lock;
}

Status stage_files(const std::string& id, const std::function<Status(const Tree&)>& fill) {
  SKEP_TRY(fill_staging(kStagingPrefix + id, fill));
  return {};
}

Status replace_files(const std::string& id, const std::string& only,
                     const std::function<Status(const Tree&)>& fill) {
  const std::string staging = kStagingPrefix + id;
  const std::string fresh = staging + "/new";
  const std::string old = staging + "/old";
  SKEP_TRY_ASSIGN(const Descriptor lock, fill_staging(staging, fill));
  if (!only.empty()) {
    const std::string file = fresh + "/" + only;
    struct stat about {};
    if (lstat(file.c_str(), &about) != 0 || !S_ISREG(about.st_mode))
      return fail(ErrorKind::invalid, "the archive has no file " + only);
    SKEP_TRY(must(rename(file.c_str(), only.c_str()), "moving " + only));
    return sync_folder(".");
  }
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
    SKEP_TRY_ASSIGN(const Attributes attributes, user_attributes(ready));
    SKEP_TRY(replace_attributes(".", attributes));
    add_flags(open_folder("."), flags_of(open_folder(ready)));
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
