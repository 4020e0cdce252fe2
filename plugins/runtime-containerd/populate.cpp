// Fills an empty volume from an image: locks the volume, checks that it is empty, copies the files
// to a staging directory inside it, and moves them into place.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/populate.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>

#include "runtime-containerd/child.hpp"
#include "runtime-containerd/populate_record.hpp"

namespace skep::containerd {
namespace {

using sdk::Failure;
using Begun = FillingRecords::Filling;

constexpr int kFillingCheckMs = 50;  // between two calls of Filling::check

// Copies an image's files into one volume. Holds the volume's lock for this object's lifetime.
class Work {
 public:
  Work(const Filling& filling, int folder)
      : filling_(filling),
        folder_(folder),
        records_(filling.state),
        lock_(records_.lock(folder, filling.check)) {}

  void run() {
    if (const std::optional<Begun> begun = records_.find(recorded_path())) {
      if (begun->moving) {
        move_up(*begun);
      } else {
        take_back(*begun);  // the earlier copy crashed or was stopped
      }
    }
    // Copy only if the volume is empty and writable, and the image has the path at which the volume
    // is mounted. Check this even after finishing an interrupted copy above, because the volume may
    // have been recreated since that copy.
    if (has_data() || is_read_only() || archive("look").at("found") == false) return;
    Begun begun = records_.begin(recorded_path());
    try {
      gather(begun);
    } catch (const Failure&) {
      give_back(begun);
      throw;
    }
    if (has_data()) {
      return take_back(begun);  // other data arrived meanwhile; keep only that
    }
    records_.set_moving(begun);
    move_up(begun);
  }

 private:
  // Runs skep-archive to its end, and returns its reply.
  sdk::json archive(const char* action, const std::string& staging = {}) const {
    filling_.check();
    const std::vector<std::string> layers(filling_.layers.begin(), filling_.layers.end());
    const sdk::json request = {{"layers", layers},
                               {"path", filling_.target},
                               {"folder", filling_.state.string()},
                               {"volume", filling_.folder},
                               {"staging", staging}};
    ArchiveJob job(filling_.program, action, request, lock_);
    while (!job.wait(kFillingCheckMs)) filling_.check();
    try {
      return job.reply();
    } catch (const Failure& failure) {
      throw Failure(failure.code() == SKEP_E_EXHAUSTED ? SKEP_E_EXHAUSTED : SKEP_E_INTERNAL,
                    std::string("filling the empty volume: ") + failure.what());
    }
  }

  // Whether the volume has files, apart from the staging directories used to fill it from an image.
  // Two nodes may fill a shared volume at once. If each took the other's staging directory for
  // data, both would give up and leave the volume empty.
  bool has_data() const {
    return !std::ranges::all_of(names_in(folder_), &FillingRecords::is_filling_name);
  }

  // Whether the volume can't be written, such as an empty network share that is mounted read-only.
  bool is_read_only() const { return faccessat(folder_, ".", W_OK, 0) != 0 && errno == EROFS; }

  void gather(const Begun& begun) {
    if (mkdirat(folder_, begun.name.c_str(), 0700) != 0) throw filling_failed(begun.name);
    archive("populate", begun.name);
  }

  void take_back(const Begun& begun) {
    archive("discard", begun.name);
    records_.end(begun);
  }

  // Removes a failed copy at once, so that a volume that was too small isn't left full. If the
  // removal fails, for example after cancellation, the copy's progress record remains, and the next
  // populate() cleans up.
  void give_back(const Begun& begun) {
    try {
      take_back(begun);
    } catch (const Failure&) {
      return;
    }
  }

  // Moves the staged files into the volume's root. Safe to interrupt and restart.
  void move_up(const Begun& begun) {
    const Descriptor whole(
        openat(folder_, begun.name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!whole && errno == ENOENT) return records_.end(begun);  // only this step is left
    if (!whole) throw filling_failed(begun.name);
    struct stat of {};
    const auto failed = [](int result) {  // unless the file system doesn't allow it
      return result != 0 && errno != EPERM && errno != EACCES && errno != ENOTSUP &&
             errno != ENOSYS;
    };
    if (fstat(whole.get(), &of) != 0 || failed(fchown(folder_, of.st_uid, of.st_gid)) ||
        failed(fchmod(folder_, of.st_mode & 07777))) {
      throw filling_failed("its owner and mode");
    }
    bool all = true;
    for (const std::string& name : names_in(whole.get())) {
      filling_.check();
      all = move_if_free(whole.get(), folder_, name) && all;
    }
    if (!all) return take_back(begun);
    if (unlinkat(folder_, begun.name.c_str(), AT_REMOVEDIR) != 0) throw filling_failed(begun.name);
    records_.end(begun);
  }

  const std::string& recorded_path() const {
    return filling_.lasting_path.empty() ? filling_.folder : filling_.lasting_path;
  }

  const Filling& filling_;
  const int folder_;
  const FillingRecords records_;
  const Descriptor lock_;
};

}  // namespace

void populate(const Filling& filling) {
  if (filling.layers.empty()) return;
  const Descriptor folder(open(filling.folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!folder) throw filling_failed(filling.folder);
  Work(filling, folder.get()).run();
}

bool move_if_free(int from, int to, const std::string& name, unsigned how) {
  if (renameat2(from, name.c_str(), to, name.c_str(), how) == 0) return true;
  if (errno == EEXIST) return false;
  if (errno != EINVAL) throw filling_failed(name);
  struct stat there {};
  if (fstatat(to, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0) return false;
  if (errno != ENOENT || renameat(from, name.c_str(), to, name.c_str()) != 0) {
    throw filling_failed(name);
  }
  return true;
}

}  // namespace skep::containerd
