// Crash-recovery records for volumes that are being populated from an image. Each record is a small
// file, which is renamed when copying ends and moving the files into place begins.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/populate_record.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <limits>
#include <memory>
#include <string_view>
#include <thread>

namespace skep::containerd {
namespace {

constexpr std::string_view kGatheringSuffix = ".gathering";
constexpr std::string_view kMovingSuffix = ".moving";
constexpr std::string_view kUnwrittenSuffix = ".new";  // nothing was written to the volume yet
constexpr std::string_view kNamePrefix = ".skep-";
constexpr size_t kNameRandomBytes = 16;
constexpr const char* kLockFile = "locks";
constexpr std::chrono::milliseconds kLockInterval{20};

std::string file_of(const FillingRecords::Filling& filling) {
  return filling.name + std::string(filling.moving ? kMovingSuffix : kGatheringSuffix);
}

std::string unguessable_name() {
  std::array<unsigned char, kNameRandomBytes> bytes{};
  if (getrandom(bytes.data(), bytes.size(), 0) != static_cast<ssize_t>(bytes.size())) {
    throw filling_failed("getrandom");
  }
  std::string name(kNamePrefix);
  for (const unsigned char byte : bytes) {
    name += "0123456789abcdef"[byte >> 4];
    name += "0123456789abcdef"[byte & 15];
  }
  return name;
}

void rename_in(int folder, const std::string& from, const std::string& to) {
  if (renameat(folder, from.c_str(), folder, to.c_str()) != 0) throw filling_failed(to);
}

// Reads the path stored in the crash-recovery file `name`. Empty if the file no longer exists.
std::string read_record(int folder, const std::string& name) {
  const Descriptor file(openat(folder, name.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file && errno == ENOENT) return {};
  if (!file) throw filling_failed(name);
  std::string text;
  char bytes[4096];
  ssize_t size = 0;
  while ((size = read(file.get(), bytes, sizeof bytes)) > 0 || (size < 0 && errno == EINTR)) {
    if (size > 0) text.append(bytes, static_cast<size_t>(size));
  }
  if (size < 0) throw filling_failed(name);
  return text;
}

}  // namespace

sdk::Failure filling_failed(const std::string& what) {
  const int why = errno;
  const skep_status code = why == ENOSPC || why == EDQUOT ? SKEP_E_EXHAUSTED : SKEP_E_INTERNAL;
  return sdk::Failure(code, "filling the empty volume: " + what + ": " + std::strerror(why));
}

std::vector<std::string> names_in(int folder) {
  const int again = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const std::unique_ptr<DIR, int (*)(DIR*)> list(again < 0 ? nullptr : fdopendir(again), &closedir);
  if (!list) throw filling_failed("reading its folder");
  std::vector<std::string> names;
  for (;;) {
    errno = 0;
    const dirent* const entry = readdir(list.get());
    if (entry == nullptr) break;
    const std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(name);
  }
  if (errno != 0) throw filling_failed("reading its folder");
  return names;
}

FillingRecords::FillingRecords(const std::filesystem::path& folder)
    : folder_([&] {
        std::error_code error;
        std::filesystem::create_directories(folder, error);
        return open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
      }()) {
  if (!folder_) throw filling_failed(folder.string());
}

bool FillingRecords::is_filling_name(const std::string& name) {
  return name.starts_with(kNamePrefix) && name.size() == kNamePrefix.size() + 2 * kNameRandomBytes;
}

std::optional<FillingRecords::Filling> FillingRecords::find(const std::string& volume) const {
  for (const std::string& name : names_in(folder_.get())) {
    const bool moving = name.ends_with(kMovingSuffix);
    if (!moving && !name.ends_with(kGatheringSuffix)) continue;
    if (read_record(folder_.get(), name) != volume) continue;
    return Filling{name.substr(0, name.size() - (moving ? kMovingSuffix : kGatheringSuffix).size()),
                   moving};
  }
  return std::nullopt;
}

FillingRecords::Filling FillingRecords::begin(const std::string& volume) const {
  const Filling filling{unguessable_name(), false};
  const std::string unwritten = filling.name + std::string(kUnwrittenSuffix);
  {
    const Descriptor file(
        openat(folder_.get(), unwritten.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file ||
        write(file.get(), volume.data(), volume.size()) != static_cast<ssize_t>(volume.size()) ||
        fsync(file.get()) != 0) {
      throw filling_failed(unwritten);
    }
  }
  rename_in(folder_.get(), unwritten, file_of(filling));
  flush();
  return filling;
}

void FillingRecords::set_moving(Filling& filling) const {
  Filling next = filling;
  next.moving = true;
  rename_in(folder_.get(), file_of(filling), file_of(next));
  flush();
  filling = next;
}

void FillingRecords::end(const Filling& filling) const {
  if (unlinkat(folder_.get(), file_of(filling).c_str(), 0) != 0 && errno != ENOENT) {
    throw filling_failed(file_of(filling));
  }
  flush();
}

void FillingRecords::flush() const {
  if (fsync(folder_.get()) != 0) throw filling_failed("its record");
}

Descriptor FillingRecords::lock(int volume, const std::function<void()>& check) const {
  struct stat of {};
  if (fstat(volume, &of) != 0) throw filling_failed("lock");
  Descriptor file(openat(folder_.get(), kLockFile, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!file) throw filling_failed(kLockFile);
  struct flock wanted {};
  wanted.l_type = F_WRLCK;
  wanted.l_whence = SEEK_SET;
  wanted.l_start = static_cast<off_t>((uint64_t{of.st_ino} * 0x9e3779b97f4a7c15 + of.st_dev) &
                                      uint64_t{std::numeric_limits<int32_t>::max()});
  wanted.l_len = 1;
  while (fcntl(file.get(), F_OFD_SETLK, &wanted) != 0) {
    if (errno != EAGAIN && errno != EACCES && errno != EINTR) throw filling_failed(kLockFile);
    std::this_thread::sleep_for(kLockInterval);
    check();
  }
  return file;
}

}  // namespace skep::containerd
