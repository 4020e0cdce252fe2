// The steps of populating a volume: lock, check, copy, move.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/populate.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <exception>
#include <future>
#include <optional>
#include <thread>
#include <vector>

#include "runtime-containerd/populate_record.hpp"
#include "runtime-containerd/populate_view.hpp"

namespace skep::containerd {
namespace {

namespace fs = std::filesystem;
using sdk::Failure;
using Begun = FillingRecords::Filling;

constexpr std::chrono::milliseconds kCheckInterval{50};

// Populates one volume, on its own thread.
class Work {
 public:
  Work(const Filling& filling, int folder, const FillingRecords& records, const Stop& stop)
      : filling_(filling), folder_(folder), records_(records), stop_(stop) {}

  void run() {
    lock_.emplace(records_.lock(folder_, stop_));
    if (const std::optional<Begun> begun = records_.find(recorded_path())) {
      if (begun->moving) {
        move_up(*begun);
      } else {
        take_back(*begun);  // it crashed or was stopped
      }
    }
    // Check even after recovery: the volume may have been recreated since.
    if (has_data() || is_read_only() || !view().has_source()) return;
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
  const FillingView& view() {
    if (!view_) view_.emplace(filling_.state, filling_.layers, filling_.target, filling_.folder);
    return *view_;
  }

  // Another node may be filling the same shared volume. If its folder counted as data, both nodes
  // would give up and leave the volume empty.
  bool has_data() const {
    return !std::ranges::all_of(names_in(folder_), &FillingRecords::is_filling_name);
  }

  // For example a share that is mounted read-only, and has no files yet.
  bool is_read_only() const { return faccessat(folder_, ".", W_OK, 0) != 0 && errno == EROFS; }

  Descriptor open_gathered(const Begun& begun) const {
    return Descriptor(
        openat(folder_, begun.name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  }

  void gather(const Begun& begun) {
    if (mkdirat(folder_, begun.name.c_str(), 0700) != 0) throw filling_failed(begun.name);
    const Descriptor gathered = open_gathered(begun);
    if (!gathered) throw filling_failed(begun.name);
    view().copy_to(begun.name, metadata_kept_by(gathered.get()), filling_.copier, *lock_, stop_);
    stop_.check();
    if (syncfs(folder_) != 0) throw filling_failed("sync");
  }

  void take_back(const Begun& begun) {
    view().remove(begun.name, *lock_, stop_);
    records_.end(begun);
  }

  // Cleans up immediately, so that a volume that was too small isn't left full. If that fails, for
  // example after cancellation, the record remains and the next call cleans up.
  void give_back(const Begun& begun) {
    try {
      take_back(begun);
    } catch (const Failure&) {
      return;
    }
  }

  // Safe to interrupt and restart.
  void move_up(const Begun& begun) {
    const Descriptor whole = open_gathered(begun);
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
      stop_.check();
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
  const FillingRecords& records_;
  const Stop& stop_;
  std::optional<Descriptor> lock_;
  std::optional<FillingView> view_;
};

}  // namespace

void populate(const Filling& filling) {
  if (filling.layers.empty()) return;
  const Descriptor folder(open(filling.folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!folder) throw filling_failed(filling.folder);
  const FillingRecords records(filling.state);
  const Stop stop;
  std::exception_ptr unwanted;
  std::packaged_task<void()> work([&] { Work(filling, folder.get(), records, stop).run(); });
  std::future<void> outcome = work.get_future();
  std::thread thread(std::move(work));
  while (outcome.wait_for(kCheckInterval) != std::future_status::ready) {
    if (unwanted) continue;
    try {
      filling.check();
    } catch (const std::exception&) {
      unwanted = std::current_exception();
      stop.request();
    }
  }
  thread.join();
  try {
    outcome.get();
  } catch (const Failure& failure) {
    if (unwanted && failure.code() == SKEP_E_CANCELLED) std::rethrow_exception(unwanted);
    throw;
  }
}

}  // namespace skep::containerd
