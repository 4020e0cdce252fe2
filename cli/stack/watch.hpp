// Follows a deploy, a rollback or a restore to its end. The managers judge it (GET /skep/v1/progress); this
// only asks and prints, so ending it changes nothing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "cli/output/converge.hpp"

namespace skep::cli {

struct Awaited {
  std::string stack{};   // empty: `names` may be of any stack
  int64_t revision = 0;  // of that stack
  std::string since{};   // the managers' time before the change; earlier failures don't count
  std::set<std::string>
      names{};  // services that must be up even if the leader doesn't wait for them
  std::set<std::string> shown{};  // those that get a line even if they are up at once
  bool excuses_others = false;    // the rest of `names` needn't be up while a node holds them up
  std::string options{};          // further parameters of the route, each after a "&"
};

struct Watched {
  enum class End : uint8_t { up, failed, interrupted };
  End end = End::up;
  std::string failure{};  // a sentence
  std::string culprit{};
  Strings passed_over{};  // services that aren't up, and weren't waited for
  Strings warnings{};
  // The rest is from the revision's history, if there is one.
  bool stays_failed = false;
  bool is_undone = false;  // the next revision is its rollback
  Strings kept{};
  int64_t base = 0, rollback_to = 0;
  std::string backup{};
};

// The managers' answer for `stack`, or for all services.
Result<Json> read_progress(const Daemon& daemon, const std::string& stack);

// Shows the progress, and after a failure the last lines of the task that is to blame. Errors: denied; those of
// the daemon that last until the deadline.
Result<Watched> watch_services(const Daemon& daemon, const Awaited& awaited,
                               const WaitOptions& wait);

}  // namespace skep::cli
