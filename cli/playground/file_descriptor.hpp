// Owns a file descriptor and closes it at the end of the scope.
//
// It also accepts the -1 from a failed call, and then leaves errno unchanged.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <unistd.h>

namespace skep::cli::playground {

class FileDescriptor {
 public:
  explicit FileDescriptor(int fd) : fd_(fd) {}
  FileDescriptor(const FileDescriptor&) = delete;
  FileDescriptor& operator=(const FileDescriptor&) = delete;
  ~FileDescriptor() { close(); }
  int get() const { return fd_; }
  void close() {
    if (fd_ >= 0) ::close(fd_);
    fd_ = -1;
  }

 private:
  int fd_;
};

}  // namespace skep::cli::playground
