// How the helper exits when its socket closes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::host {

// Exits immediately, regardless of other threads. `error` is the socket's errno, or 0 at EOF. If
// the socket was closed within this process, that is the driver's fault and is reported on standard
// error.
[[noreturn]] void leave(int error);

}  // namespace skep::host
