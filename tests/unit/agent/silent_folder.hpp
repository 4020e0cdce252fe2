// A file system that accepts requests and never replies, like a mount of a dead server.
//
// It uses FUSE. Once a request has been read, the caller can't even be killed until the connection
// closes, which is harsher than a hung NFS. The test's thread reads the device in take().
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/mount.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <string>
#include "tests/unit/skip.hpp"

namespace skep::agent::test {

class SilentFolder {
 public:
  // Requires: `folder` exists. Skips the test without root or /dev/fuse.
  explicit SilentFolder(std::string folder) : folder_(std::move(folder)) {
    skep::testing::need_root();
    device_ = open("/dev/fuse", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (device_ < 0) skep::testing::skip("needs /dev/fuse");
    const std::string options =
        "fd=" + std::to_string(device_) + ",rootmode=40000,user_id=0,group_id=0";
    REQUIRE(mount("silent", folder_.c_str(), "fuse", 0, options.c_str()) == 0);
    const auto* request = reinterpret_cast<const fuse_in_header*>(next());
    REQUIRE(request != nullptr);
    struct {
      fuse_out_header header;
      fuse_init_out init;
    } reply{};
    reply.header = {sizeof reply, 0, request->unique};
    reply.init.major = FUSE_KERNEL_VERSION;
    reply.init.minor = 31;
    reply.init.max_write = 4096;
    reply.init.flags = FUSE_PARALLEL_DIROPS;  // many at once in one folder
    REQUIRE(write(device_, &reply, sizeof reply) == sizeof reply);
  }
  ~SilentFolder() { end(); }
  SilentFolder(const SilentFolder&) = delete;
  SilentFolder& operator=(const SilentFolder&) = delete;

  // Reads the pending requests. Returns the total so far.
  int take() {
    while (const char* request = next()) {
      // An interrupt means that the caller was killed. Don't count it.
      const bool is_interrupt =
          reinterpret_cast<const fuse_in_header*>(request)->opcode == FUSE_INTERRUPT;
      if (!is_interrupt) ++taken_;
    }
    return taken_;
  }

  // Kills the server: pending and future requests fail.
  void die() {
    if (device_ >= 0) close(device_);
    device_ = -1;
  }

  // Unmounts it, revealing the original folder.
  void end() {
    die();
    if (!folder_.empty()) umount2(folder_.c_str(), MNT_DETACH);
    folder_.clear();
  }

 private:
  // Returns nullptr if no request is pending.
  const char* next() {
    return read(device_, request_.data(), request_.size()) > 0 ? request_.data() : nullptr;
  }

  std::string folder_;
  int device_ = -1;
  int taken_ = 0;
  alignas(fuse_in_header) std::array<char, FUSE_MIN_READ_BUFFER + 4096> request_{};
};

}  // namespace skep::agent::test
