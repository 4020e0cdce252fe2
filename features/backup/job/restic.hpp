// Runs restic on one repository, for a backup job (job.hpp).
//
// Credentials reach restic through its environment and through files in memory, never through its
// arguments. restic is interrupted when the thread that started it ends, and then removes its lock.
// All calls block. An error is one sentence with restic's reason, and is `exhausted` if the
// repository is full, or `invalid` if a check has found damage.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cli/json.hpp"
#include "features/backup/messages.hpp"

namespace skep::backup {

class Restic {
 public:
  using Words = std::vector<std::string>;
  using Write = std::function<Status(std::string_view)>;

  // `folder` is private, and gets the keys. run() and save() wait up to `lock_wait` for another
  // process's lock, and then fail with `busy`. Doesn't contact the repository.
  static Result<Restic> open(const Repository& repository, const std::string& folder,
                             std::chrono::minutes lock_wait);

  // Checks within a minute that the repository answers and that the password opens it. Changes
  // nothing. Errors: denied for a wrong password; not_found only if the store has said that there is
  // no repository; deadline; unavailable.
  // A repository's password may begin with its file's byte order mark; later calls then use that.
  Status reach() const;
  // Whether `restic init` itself refuses a location with keys or snapshots, as it does since 0.17.
  Result<bool> init_looks_for_remains() const;
  // The error of such a refusal.
  static Error remains_found();
  // Runs `restic WORDS`, and returns its standard output. restic skips a snapshot that it can't read,
  // and still exits with 0. That is an error here, unless `skipped` is given to get restic's reason.
  Result<std::string> run(const Words& words, std::string* skipped = nullptr) const;
  // Like run(), for words that take no lock. Returns nothing if restic fails, complains, or needs over a few seconds.
  std::optional<std::string> try_briefly(const Words& words) const;
  // Runs `restic WORDS`, and gives `consume` a pipe with its standard output. The pipe also ends if
  // restic fails, so the data is complete only if this call succeeds.
  Status read(const Words& words, const std::function<Status(int pipe)>& consume) const;
  struct Saved {
    std::string snapshot;  // its id
    uint64_t bytes = 0;
    uint64_t new_bytes = 0;  // that the repository didn't have
  };
  // Runs `restic backup WORDS`. `produce`, if given, writes restic's standard input; if it fails,
  // restic is interrupted before it sees the end. It may be called twice.
  Result<Saved> save(Words words, const std::function<Status(const Write&)>& produce = {}) const;

 private:
  struct Process;
  Status try_password() const;
  Result<Process> start(const Words& words, int input, int output) const;
  Result<std::string> attempt(const Words& words,
                              const std::function<Status(const Write&)>& produce,
                              std::string* skipped = nullptr) const;

  Words options_;
  Words environment_;
  std::string password_;
  std::shared_ptr<std::atomic<bool>> has_mark_ = std::make_shared<std::atomic<bool>>(false);
  std::chrono::minutes lock_wait_{0};
};

}  // namespace skep::backup
