// A fake's descriptor, and the mistakes made at load time.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <clocale>
#include <cstdlib>

#include "tests/fakes/wrong/wrong.hpp"

namespace wrong_driver {

namespace {

void* idle(void*) {
  for (;;) pause();
}

__attribute__((constructor)) void loaded() {
  if (wrong("thread-at-load")) {
    pthread_t thread;
    pthread_create(&thread, nullptr, idle, nullptr);
  }
  if (wrong("signal-at-load")) signal(SIGUSR1, SIG_IGN);
  if (wrong("environment-at-load")) setenv("WRONG_DRIVER", "1", 1);
  if (wrong("file-at-load")) static_cast<void>(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (wrong("umask-at-load")) umask(077);
  if (wrong("folder-at-load") && chdir("/proc") != 0) abort();
  if (wrong("locale-at-load")) setlocale(LC_ALL, "C.UTF-8");
}

const skep_instance* create(const skep_host* host) {
  if (wrong("file-per-instance")) static_cast<void>(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (wrong("memory-per-instance")) {
    // Touch the memory so that it is resident.
    auto* const lost = static_cast<volatile char*>(malloc(4096));
    if (lost != nullptr) lost[0] = 1;
  }
  return make(host);
}

}  // namespace

}  // namespace wrong_driver

const skep_plugin* skep_plugin_query(void) {
  static const skep_plugin plugin = {
      sizeof plugin,
      SKEP_ABI_MAJOR,
      SKEP_ABI_MINOR,
      0,
      wrong_driver::wrong("another-id-in-the-note") ? "wrong-other" : wrong_driver_id,
      "1.0",
      "test",
      wrong_driver::interfaces,
      wrong_driver::wrong("schema-is-no-schema") ? "type: object" : wrong_driver::config_schema,
      wrong_driver::create,
      0,
      0,
      nullptr};
  return &plugin;
}
