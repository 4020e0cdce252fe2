// Decides which driver errors the agent retries, and logs the errors that no caller waits for.
//
// The task code and the volume code must use the same is_temporary(): a volume whose creation
// failed temporarily is kept, on the assumption that its task will retry.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

// Whether a retry may succeed.
inline bool is_temporary(ErrorKind kind) {
  return kind == ErrorKind::unavailable || kind == ErrorKind::busy || kind == ErrorKind::deadline ||
         kind == ErrorKind::plugin_lost || kind == ErrorKind::unknown_outcome ||
         kind == ErrorKind::cancelled;
}

// Whether the runtime refused a call because the container has no process, or is gone.
inline bool says_no_process(const Error& error) {
  return error.kind == ErrorKind::precondition || error.kind == ErrorKind::not_found;
}

// Turns an `unimplemented` error into success. Use it for calls that a driver need not support.
inline Status unless_unimplemented(Status done) {
  return !done && done.error().kind == ErrorKind::unimplemented ? Status() : done;
}

// Logs a failure as the warning "SUBJECT: REASON", or only its reason if `subject` is empty.
inline void warn_on_error(const Status& done, const std::string& subject = "") {
  if (done) return;
  base::log_warning("agent",
                    (subject.empty() ? done.error() : done.error().within(subject)).message);
}

}  // namespace skep::agent
