// Sets the wall clock of skepd and of its OpenSSL ahead or back, also while they run.
//
// The file SKEP_CLOCK_OFFSET holds the seconds as one native int64_t. Drivers and child processes
// keep the right time: they pass deadlines to the kernel, whose clock isn't changed.
// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

static const volatile int64_t* offset_s;

__attribute__((constructor)) static void map_offset(void) {
  const int file = open(getenv("SKEP_CLOCK_OFFSET"), O_RDONLY);
  offset_s = mmap(NULL, sizeof *offset_s, PROT_READ, MAP_SHARED, file, 0);
  if (offset_s == MAP_FAILED) abort();
  close(file);
  unsetenv("LD_PRELOAD");
}

static int64_t now_ns_for(void* caller) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  struct dl_find_object object;
  if (offset_s && _dl_find_object(caller, &object) == 0) {
    const char* library = object.dlfo_link_map->l_name;  // empty for the program itself
    if (!*library || strstr(library, "libcrypto")) now.tv_sec += *offset_s;
  }
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

// std::chrono::system_clock::now()
EXPORTED int64_t _ZNSt6chrono3_V212system_clock3nowEv(void) {
  return now_ns_for(__builtin_return_address(0));
}

EXPORTED time_t time(time_t* into) {
  const time_t now = now_ns_for(__builtin_return_address(0)) / 1000000000;
  if (into) *into = now;
  return now;
}
