// Wraps <sys/pidfd.h>, which lacks extern "C" in glibc 2.36.
// SPDX-License-Identifier: Apache-2.0
#pragma once

extern "C" {
#include <sys/pidfd.h>
}
