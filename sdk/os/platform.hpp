// The few things that Linux and macOS spell differently, or that only Linux has.
//
// The client runs on both, but is tested on Linux. So it uses only calls that they share, and no other file asks which
// system it is compiled for. Any thread may call these functions.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>
#include <netinet/tcp.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <string>

namespace skep::os {

// The function that receives what is written to an open_custom_stream(). Returns `size`, or 0 on failure.
using StreamWriter = ssize_t (*)(void* context, const char* bytes, size_t size);

#ifndef __APPLE__

// A flag for a socket's type. It is 0 on macOS, so also pass the socket to close_on_exec().
inline constexpr int kSocketCloseOnExec = SOCK_CLOEXEC;
// A flag for open() of a folder, which then creates a file without a name. On macOS that open() fails, as it does on NFS.
inline constexpr int kOpenUnnamed = O_TMPFILE;
// TCP's option for the seconds of silence before the first keepalive probe.
inline constexpr int kKeepAliveIdle = TCP_KEEPIDLE;

// Opens an empty, private file without a name, which on Linux needs no disk. Returns -1 and sets errno on failure.
inline int open_memory_file() {
  return memfd_create("skep", MFD_CLOEXEC);
}

// Opens a stream for writing that calls `write` with `context`. Returns null without memory.
template <StreamWriter write>
FILE* open_custom_stream(void* context) {
  return fopencookie(context, "w", {nullptr, write, nullptr, nullptr});
}

// Keeps the descriptors from `first` on from a spawned program. `actions` must already assign the lower ones, and `flags`
// are for posix_spawnattr_setflags(). Returns 0 or an errno.
inline int close_other_files(posix_spawn_file_actions_t& actions, int& /*flags*/, int first) {
  return posix_spawn_file_actions_addclosefrom_np(&actions, first);
}

// These two only make things faster, so they report no failure. One begins to write a file to the disk, and the other
// sets the size of a pipe's buffer.
inline void start_writeback(int file) {
  sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);
}
inline void widen_pipe(int pipe, int bytes) {
  fcntl(pipe, F_SETPIPE_SZ, bytes);
}

#else

inline constexpr int kSocketCloseOnExec = 0;
inline constexpr int kOpenUnnamed = 0;
inline constexpr int kKeepAliveIdle = TCP_KEEPALIVE;

inline int open_memory_file() {
  const char* folder = std::getenv("TMPDIR");
  std::string path = std::string(folder != nullptr ? folder : "/tmp") + "/skep-XXXXXX";
  const int file = mkostemp(path.data(), O_CLOEXEC);
  if (file >= 0) unlink(path.c_str());
  return file;
}

template <StreamWriter write>
FILE* open_custom_stream(void* context) {
  return fwopen(context, [](void* own, const char* bytes, int size) {
    return static_cast<int>(write(own, bytes, static_cast<size_t>(size)));
  });
}

inline int close_other_files(posix_spawn_file_actions_t&, int& flags, int) {
  flags |= POSIX_SPAWN_CLOEXEC_DEFAULT;
  return 0;
}

inline void start_writeback(int) {}
inline void widen_pipe(int, int) {}

#endif

}  // namespace skep::os

extern "C" char** environ;  // no header of macOS declares it
