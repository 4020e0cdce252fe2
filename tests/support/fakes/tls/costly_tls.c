// Makes each step of skepd's TLS handshakes use a fixed amount of processor time, on any machine.
//
// A handshake has two steps on each side, and its client is done after the third. Each uses
// SKEP_TLS_STEP_MS. The duration of each handshake that a client completes is appended to the file
// SKEP_TLS_DURATIONS, in seconds.
// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define EXPORTED __attribute__((visibility("default")))

static intptr_t step_ms;
static FILE* durations;
static int began_index;  // where a session keeps the time of its first step

__attribute__((constructor)) static void read_environment(void) {
  step_ms = atoi(getenv("SKEP_TLS_STEP_MS"));
  durations = fopen(getenv("SKEP_TLS_DURATIONS"), "ae");
  if (durations == NULL) abort();
  began_index = SSL_get_ex_new_index(0, NULL, NULL, NULL, NULL);
  unsetenv("LD_PRELOAD");
}

static intptr_t now_ms(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int step(const char* function, SSL* session) {
  const intptr_t end = now_ms(CLOCK_THREAD_CPUTIME_ID) + step_ms;
  while (now_ms(CLOCK_THREAD_CPUTIME_ID) < end) continue;
  int (*real)(SSL*);
  *(void**)&real = dlsym(RTLD_NEXT, function);
  return real(session);
}

EXPORTED int SSL_accept(SSL* session) {
  return step("SSL_accept", session);
}

EXPORTED int SSL_connect(SSL* session) {
  if (SSL_in_before(session)) SSL_set_ex_data(session, began_index, (void*)now_ms(CLOCK_MONOTONIC));
  const int result = step("SSL_connect", session);
  if (result == 1) {
    const intptr_t began = (intptr_t)SSL_get_ex_data(session, began_index);
    dprintf(fileno(durations), "%.3f\n", (double)(now_ms(CLOCK_MONOTONIC) - began) / 1000);
  }
  return result;
}
