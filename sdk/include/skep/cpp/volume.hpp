// A volume driver in C++: derive from VolumeDriver, override its operations, and export the class
// with SKEP_PLUGIN.
//
// skep/volume.h specifies each operation. The C++ structs and methods are in volume_operations.hpp,
// which is generated from it.
//
// This layer tracks the holders that skepd last reported and refuses to remove a volume in use
// (SKEP_E_BUSY, naming a holder). It also paginates `list`, and treats removing something that
// doesn't exist as success. The driver itself must ensure that create returns the same reply for the
// same arguments and SKEP_E_EXISTS for different ones, and that an error leaves nothing behind.
//
// Methods return the reply or throw Failure with a code; see driver.hpp for other exceptions.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "skep/cpp/volume_operations.hpp"

namespace skep::sdk {

// The request of the `restore` operation (skep.base/1), by which skepd tells a newly started driver
// about an existing volume and the containers that use it (`holders`).
struct RestoreVolume {
  std::string volume = {};
  json handle = {};
  std::vector<std::string> holders = {};
};

// The space used by the files under `path`, and the space available on their file system. Hard
// links count once, and files that vanish during the scan don't count. Throws std::system_error for
// unreadable entries instead of underreporting. Also throws like throw_if_cancelled() if the calling
// method's result is no longer wanted.
inline VolumeUsage folder_usage(const std::string& path) {
  VolumeUsage usage;
  std::set<std::pair<dev_t, ino_t>> seen;
  const auto vanished = [](int number) { return number == ENOENT || number == ENOTDIR; };
  std::vector<std::string> folders;  // still to visit; only one is open at a time
  const auto count = [&](const std::string& file) {
    throw_if_cancelled();
    struct stat entry = {};
    if (lstat(file.c_str(), &entry) != 0) {
      if (vanished(errno)) return;
      throw std::system_error(errno, std::generic_category(), file);
    }
    if (S_ISDIR(entry.st_mode)) folders.push_back(file);
    if (entry.st_nlink > 1 && !seen.emplace(entry.st_dev, entry.st_ino).second) return;
    usage.used_bytes += int64_t{entry.st_blocks} * 512;
  };
  count(path);
  while (!folders.empty()) {
    const std::string folder = std::move(folders.back());
    folders.pop_back();
    std::error_code error;
    std::filesystem::directory_iterator entry(folder, error);
    for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
      count(entry->path());
    }
    if (error && !vanished(error.value())) throw std::system_error(error, folder);
  }
  struct statvfs space = {};
  if (statvfs(path.c_str(), &space) != 0) {
    throw std::system_error(errno, std::generic_category(), path);
  }
  usage.available_bytes = static_cast<int64_t>(space.f_bavail * space.f_frsize);
  return usage;
}

// The base class of volume drivers. Override create, remove, list and publish. remove() and revert()
// are called only for a volume that nothing uses, and a forced detach() only for a node that is fenced (cut
// off from the storage).
class VolumeDriver : public VolumeOperations {
 public:
  VolumeCapabilities capabilities() override { return {}; }
  // Checks whether create() would accept these arguments, and changes nothing. It runs before every
  // create(), so reject invalid options only here. The default rejects any request with an option
  // or a size limit.
  virtual void validate(const CreateVolume& request) {
    require_known_options(request.options, {});
    if (request.capacity_bytes) {
      throw Failure(SKEP_E_INVALID, "\"capacity_bytes\": this driver can't limit a volume's size");
    }
  }
  // Every volume of this driver, in any order.
  virtual std::vector<Volume> list() = 0;
  // Returns the volume, or throws SKEP_E_NOTFOUND. The default searches list().
  Volume get(const std::string& volume) override {
    for (Volume& entry : list()) {
      if (entry.volume == volume) return std::move(entry);
    }
    throw Failure(SKEP_E_NOTFOUND, "there is no volume " + volume);
  }
  // Called when a holder, such as a container, stops using the volume. request.holders lists the
  // remaining holders, so it is empty when the last one leaves.
  void unpublish(const UnpublishVolume& request) override { (void)request; }
  // The volume's used and free space. The default adds up the files under the path that get()
  // returns, and stops if the call is cancelled or times out.
  VolumeUsage usage(const std::string& volume) override {
    const std::string path = get(volume).path;
    if (path.empty()) throw Failure(SKEP_E_UNIMPLEMENTED, "this driver does not count usage");
    return folder_usage(path);
  }
  // This driver's current mounts. The default returns none.
  std::vector<VolumeMount> mounts() override { return {}; }
  // Called at startup for each volume that skepd knows. The default checks with get() that it
  // exists.
  virtual void restore(const RestoreVolume& request) { (void)get(request.volume); }
  // The highest "version" that this driver writes into a handle. A handle with a higher one is from a
  // later version of the driver, and is refused before restore() or any operation sees it.
  virtual int64_t newest_handle_version() const { return 1; }

 protected:
  // The volume's users, such as containers, as last reported by skepd. [any-thread]
  std::vector<std::string> holders_of(const std::string& volume) const {
    const std::scoped_lock lock(holders_lock_);
    const auto found = holders_.find(volume);
    return found == holders_.end() ? std::vector<std::string>() : found->second;
  }

 private:
  void set_holders(const std::string& volume, std::vector<std::string> holders) {
    const std::scoped_lock lock(holders_lock_);
    if (holders.empty()) {
      holders_.erase(volume);
    } else {
      holders_[volume] = std::move(holders);
    }
  }

  void check_handle(const std::string& volume, const json& handle) const final {
    const json version = handle.is_object() ? handle.value("version", json()) : json();
    if (version.is_number() && version > newest_handle_version()) {
      throw Failure(SKEP_E_PRECONDITION, "volume " + volume + " has a handle of version " + version.dump() +
                                             ", which is above this driver's newest_handle_version()");
    }
  }

  void restore_object(const Fields& object) override {
    const RestoreVolume request = {object.id("id"), object.any("handle"), object.ids("holders")};
    check_handle(request.volume, request.handle);
    restore(request);
    set_holders(request.volume, request.holders);
  }

  CreatedVolume serve_create(const CreateVolume& request) final {
    validate(request);
    return create(request);
  }
  void require_no_holders(const std::string& volume) const {
    const std::vector<std::string> holders = holders_of(volume);
    if (!holders.empty()) throw Failure(SKEP_E_BUSY, "volume " + volume + " is held by " + holders.front());
  }
  void serve_remove(const RemoveVolume& request) final {
    require_no_holders(request.volume);
    VolumeOperations::serve_remove(request);
  }
  void serve_revert(const SnapshotVolume& request) final {
    require_no_holders(request.volume);
    revert(request);
  }
  // Returns one page of volumes, sorted by name. The page token is the last name returned, so a
  // volume that exists throughout is listed once, even if others are created or removed.
  VolumePage serve_list(int64_t max, const std::string& token) final {
    VolumePage page = {.volumes = list()};
    std::erase_if(page.volumes, [&token](const Volume& one) { return one.volume <= token; });
    std::sort(page.volumes.begin(), page.volumes.end(),
              [](const Volume& a, const Volume& b) { return a.volume < b.volume; });
    if (max != 0 && std::ssize(page.volumes) > max) {
      page.volumes.resize(static_cast<size_t>(max));
      page.next = page.volumes.back().volume;
    }
    return page;
  }
  std::string serve_publish(const PublishVolume& request) final {
    std::string path = publish(request);
    std::vector<std::string> holders = request.holders;
    if (std::find(holders.begin(), holders.end(), request.holder) == holders.end()) {
      holders.push_back(request.holder);
    }
    set_holders(request.volume, std::move(holders));
    return path;
  }
  void serve_unpublish(const UnpublishVolume& request) final {
    VolumeOperations::serve_unpublish(request);
    set_holders(request.volume, request.holders);
  }
  void serve_detach(const DetachVolume& request) final {
    if (request.force && !request.fenced) {
      throw Failure(SKEP_E_PRECONDITION, "\"force\" without \"fenced\": node " + request.node +
                                             " may still write to volume " + request.volume);
    }
    VolumeOperations::serve_detach(request);
  }

  mutable std::mutex holders_lock_;
  std::map<std::string, std::vector<std::string>> holders_;
};

}  // namespace skep::sdk
