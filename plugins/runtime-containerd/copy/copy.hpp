// The parts of skep-copy, which moves files between a container and a tar archive.
//
// Both may be hostile, and the container may change its files at any moment. So no path is checked
// first and used later (CVE-2018-15664): the kernel resolves each one inside the container's root,
// and all further steps use the descriptor and a single name. The program never changes its own
// root, so it can't be made to load the container's libraries (CVE-2019-14271). It opens no device
// or FIFO of the container, and writes only to files that it has just created.
//
// Functions throw sdk::Failure, with a sentence for the user. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/stat.h>

#include <filesystem>
#include <string>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::copy {

namespace fs = std::filesystem;
using sdk::Failure;
using sdk::json;

inline constexpr size_t kPieceBytes = 64 << 10;

// "WHAT: " and the text of errno, with the code that fits it.
Failure failed(const std::string& what);
// Throws failed(what) for a system call's negative result, and returns any other.
int must(long result, const std::string& what);
// A path that opens the same file as `file`.
std::string path_of(const Descriptor& file);

// A container's files: those that its process sees, or else its root and mounts, mounted privately.
class Root {
 public:
  // `job` is what container_copy.cpp sends. `lock` is kept as long as the root is mounted.
  Root(const json& job, Descriptor lock);

  const std::string& container_id() const { return id_; }
  // Opens `path` with O_PATH and `flags`. Links can't lead out. Returns none, with errno, on failure.
  Descriptor find(const fs::path& path, int flags) const;
  // Opens a folder, and first creates what is missing of it.
  Descriptor make_folders(const fs::path& path) const;
  // Whether `file` is one of the container's own, unlike those in /proc or in a mount that isn't there.
  bool stores(const Descriptor& file) const;
  // Waits until `fifo` has `events`. Returns false once the container's process has exited.
  bool wait_for(int fifo, short events) const;
  // Throws if the container has stopped or was removed since the start: its mounts went with it.
  void check_unchanged() const;

 private:
  void enter_process(pid_t pid);
  void mount_privately(const json& job);
  void add_mount(const json& wanted);

  std::string id_;
  Descriptor lock_;
  Descriptor root_;
  Descriptor process_;  // a pidfd, unless the container is stopped
  std::vector<dev_t> placeholders_;
};

// A path that the user has named. Its last link is followed only if it ends in "/" or "/.".
struct Found {
  Found(const Root& root, const std::string& text);
  fs::path path;     // absolute and normal
  std::string name;  // its last part, which may be "."; empty for "/"
  Descriptor file;   // O_PATH
  struct stat about {};
};

// Writes `found`, and all below it, to `fifo` as a tar archive. Leaves out devices and sockets.
void pack(const Root& root, const Found& found, int fifo);
// Extracts the archive from `fifo` into the folder at the job's path.
void unpack(const Root& root, const json& job, int fifo);

}  // namespace skep::copy
