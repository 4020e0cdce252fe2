// Copies contents with copy_file_range(), which shares the blocks where the file system can.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/spool.hpp"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>

#include "lib/archive/disk.hpp"
#include "lib/archive/protocol.hpp"

namespace skep::archiver {
namespace {

constexpr off_t kCopyBytes = 8 << 20;  // between two checks of the room
constexpr off_t kBlockBytes = 4096;    // only aligned ranges can share blocks
constexpr off_t kAlignedFileBytes = 64 << 10;
constexpr std::chrono::milliseconds kWatchPeriod{200};

// The parts of an entry have no padding that matters, and only this process reads them.
template <class Plain>
void put_plain(FILE* file, const Plain& value) {
  std::fwrite(&value, sizeof value, 1, file);
}

template <class Plain>
Plain get_plain(FILE* file) {
  Plain value{};
  return std::fread(static_cast<void*>(&value), sizeof value, 1, file) == 1 ? value : Plain{};
}

void put_text(FILE* file, const std::string& text) {
  put_plain(file, text.size());
  std::fwrite(text.data(), 1, text.size(), file);
}

std::string get_text(FILE* file) {
  std::string text(get_plain<size_t>(file), '\0');
  text.resize(std::fread(text.data(), 1, text.size(), file));
  return text;
}

tl::unexpected<Error> spool_is_gone() {
  return fail(ErrorKind::exhausted,
              "the node's disk has filled up, so its staging copy was deleted");
}

}  // namespace

Spool::Spool(const std::string& folder)
    : contents_(open(folder.c_str(), O_TMPFILE | O_RDWR, 0600)),
      entries_(fdopen(open(folder.c_str(), O_TMPFILE | O_RDWR, 0600), "w+"), &std::fclose) {
  dropped_ = !contents_ || !entries_;
}

bool Spool::has_room(uint64_t bytes, double reserve_share) const {
  struct statvfs disk {};
  if (fstatvfs(contents_.get(), &disk) != 0) return false;
  const auto reserve = static_cast<double>(spool_reserve(disk.f_blocks * disk.f_frsize));
  return disk.f_bavail * disk.f_frsize >= bytes + static_cast<uint64_t>(reserve * reserve_share);
}

void Spool::drop() {
  dropped_ = true;  // first, so that a reader can tell a truncated content from a true one
  std::ignore = ftruncate(contents_.get(), 0);  // the space is freed at the exit in any case
}

Status Spool::begin(const Descriptor& volume, uint64_t bytes) {
  if (dropped_) return {};
  const Descriptor folder(openat(volume.get(), ".", O_DIRECTORY));
  struct stat source {};
  struct stat own {};
  SKEP_TRY(must(folder ? fstat(folder.get(), &source) : -1, "the volume"));
  SKEP_TRY(must(fstat(contents_.get(), &own), "the staging copy"));
  const bool shares_blocks =
      source.st_dev == own.st_dev && ioctl(contents_.get(), FICLONE, fileno(entries_.get())) == 0;
  if (!has_room(shares_blocks ? 0 : bytes, 1)) {
    drop();
    return {};
  }
  began_at_ = time(nullptr);
  // After this, the next write to any page of a mapped file sets the file's time. A failure is
  // about other data on that disk, and the mapped files are copied again anyway.
  syncfs(folder.get());
  watcher_ = std::jthread([this](const std::stop_token& stop) {
    for (; !stop.stop_requested() && !dropped_; std::this_thread::sleep_for(kWatchPeriod)) {
      if (!has_room(0, 0.5)) drop();
    }
  });
  return {};
}

void Spool::begin_second_pass(std::optional<std::set<ino_t>> mapped) {
  mapped_ = std::move(mapped);
  is_second_pass_ = true;
}

bool Spool::has_true_times(const Entry& entry) {
  const auto [known, is_new] = true_times_.try_emplace(entry.about.st_dev, false);
  if (is_new) known->second = archiver::has_true_times(entry.file);
  return known->second;
}

bool Spool::is_unchanged(const Entry& entry, const Slot& slot) {
  const struct stat& about = entry.about;
  return has_true_times(entry) && about.st_size == slot.size &&
         about.st_ctim.tv_sec == slot.ctime.tv_sec && about.st_ctim.tv_nsec == slot.ctime.tv_nsec &&
         about.st_ctim.tv_sec < began_at_ - kDoubtSeconds && mapped_ &&
         !mapped_->contains(about.st_ino);
}

Status Spool::add(const Entry& entry, const Tick& tick) {
  if (dropped_) return {};
  const Slot* slot = nullptr;
  if (entry.content && (is_second_pass_ || has_true_times(entry))) {
    const auto [known, is_new] = slots_.try_emplace({entry.about.st_dev, entry.about.st_ino});
    if (is_new || (is_second_pass_ && !is_unchanged(entry, known->second)))
      SKEP_TRY(copy(entry, known->second, tick));
    slot = &known->second;
  }
  if (!is_second_pass_) return {};
  FILE* const file = entries_.get();
  for (const std::string* text : {&entry.name, &entry.symlink, &entry.hardlink})
    put_text(file, *text);
  put_plain(file, entry.about);
  put_plain(file, entry.flags);
  put_plain(file, entry.attributes.size());
  for (const auto& [name, value] : entry.attributes) {
    put_text(file, name);
    put_text(file, value);
  }
  put_plain(file, slot ? slot->at : off_t{-1});
  put_plain(file, slot ? slot->extents.size() : 0);
  for (const auto& extent : slot ? slot->extents : Extents()) put_plain(file, extent);
  ++count_;
  if (std::ferror(file)) drop();
  return {};
}

Status Spool::copy(const Entry& entry, Slot& slot, const Tick& tick) {
  const Extents extents = entry.extents.empty() ? Extents{{0, entry.about.st_size}} : entry.extents;
  off_t bytes = 0;
  for (const auto& extent : extents) bytes += extent.second;
  if (bytes > slot.capacity) {
    if (slot.capacity > 0)  // a failure costs only space
      fallocate(contents_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, slot.at,
                slot.capacity);
    const bool is_large = bytes >= kAlignedFileBytes;
    slot.at = is_large ? (end_ + kBlockBytes - 1) / kBlockBytes * kBlockBytes : end_;
    // The spool is sparse, so room to grow costs nothing, and lets the second pass overwrite.
    slot.capacity = is_large ? 2 * bytes : bytes;
    end_ = slot.at + slot.capacity;
  }
  slot.size = entry.about.st_size;
  slot.ctime = entry.about.st_ctim;
  slot.extents = entry.extents;
  off_t to = slot.at;
  for (const auto& [start, length] : extents) {
    for (off_t done = 0; done < length && !dropped_;) {
      const off_t size = std::min(kCopyBytes, length - done);
      if ((unchecked_bytes_ += static_cast<uint64_t>(size)) >= kCopyBytes &&
          !has_room(std::exchange(unchecked_bytes_, 0), 0.75))
        drop();
      if (!dropped_) SKEP_TRY(copy_piece(entry, start + done, to, static_cast<size_t>(size)));
      SKEP_TRY(tick(static_cast<uint64_t>(size)));
      done += size;
      to += size;
    }
  }
  return {};
}

// A file that has become shorter is padded with zeros, as in a tar. Its time has changed too.
Status Spool::copy_piece(const Entry& entry, off_t from, off_t to, size_t size) {
  while (size > 0) {
    const ssize_t copied = copy_file_range(entry.file, &from, contents_.get(), &to, size, 0);
    if (copied <= 0) break;  // such as between two file systems; a true error happens again below
    size -= static_cast<size_t>(copied);
  }
  while (size > 0) {
    const size_t wanted = std::min(size, buffer_.size());
    ssize_t got = pread(entry.file, buffer_.data(), wanted, from);
    SKEP_TRY(must(got, entry.name));
    if (got == 0) got = std::fill_n(buffer_.begin(), wanted, '\0') - buffer_.begin();
    if (pwrite(contents_.get(), buffer_.data(), static_cast<size_t>(got), to) != got) {
      drop();
      return {};
    }
    from += got;
    to += got;
    size -= static_cast<size_t>(got);
  }
  return {};
}

Status Spool::read_slot(const Entry& entry, off_t at, const PieceSink& take) {
  for (const auto& [start, length] :
       entry.extents.empty() ? Extents{{0, entry.about.st_size}} : entry.extents) {
    for (off_t done = 0; done < length;) {
      const auto size = static_cast<size_t>(std::min(kPieceBytes, length - done));
      const ssize_t got = pread(contents_.get(), buffer_.data(), size, at);
      if (dropped_) return spool_is_gone();
      SKEP_TRY(must(got, "reading the staging copy"));
      if (got == 0) return fail(ErrorKind::internal, "the staging copy is truncated");
      SKEP_TRY(take(start + done, {buffer_.data(), static_cast<size_t>(got)}));
      done += got;
      at += got;
    }
  }
  return {};
}

Status Spool::replay(const Sink& sink) {
  if (dropped_) return spool_is_gone();
  FILE* const file = entries_.get();
  SKEP_TRY(must(std::fseek(file, 0, SEEK_SET), "writing the staging copy"));
  for (uint64_t left = count_; left > 0; --left) {
    Entry entry;
    for (std::string* text : {&entry.name, &entry.symlink, &entry.hardlink}) *text = get_text(file);
    entry.about = get_plain<struct stat>(file);
    entry.flags = get_plain<int>(file);
    for (auto attributes = get_plain<size_t>(file); attributes > 0; --attributes) {
      const std::string name = get_text(file);
      entry.attributes[name] = get_text(file);
    }
    const auto at = get_plain<off_t>(file);
    entry.extents.resize(get_plain<size_t>(file));
    for (auto& extent : entry.extents) extent = get_plain<std::pair<off_t, off_t>>(file);
    if (std::ferror(file) || std::feof(file))
      return fail(ErrorKind::internal, "the staging copy can't be read");
    if (at >= 0) entry.content = [&](const PieceSink& take) { return read_slot(entry, at, take); };
    SKEP_TRY(sink(entry));
  }
  return {};
}

}  // namespace skep::archiver
