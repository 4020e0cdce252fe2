// Owns one file descriptor. The daemon, the command line and the shipped drivers all use this
// class; it isn't part of the contract with drivers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <unistd.h>

#include <utility>

namespace skep {

// Closes the descriptor when destroyed. A negative number, such as a failed open() returns, means
// none. One thread at a time.
class Descriptor {
 public:
  explicit Descriptor(int number = -1) : number_(number) {}
  ~Descriptor() { reset(); }
  Descriptor(Descriptor&& other) noexcept : number_(other.release()) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    const Descriptor previous(std::exchange(number_, other.release()));
    return *this;
  }

  int get() const { return number_; }
  explicit operator bool() const { return number_ >= 0; }
  // Closes it now.
  void reset() {
    if (number_ >= 0) ::close(release());
  }
  // Passes ownership to the caller.
  int release() { return std::exchange(number_, -1); }

 private:
  int number_;
};

}  // namespace skep
