// Plays what features/backup/job does, on the disks of Machines, and has the repository. The decisions are
// those of the real rules.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/restore_plan.hpp"
#include "tests/sim/data/machines.hpp"

namespace skep::sim {

struct StoredBackup {
  backup::Manifest manifest;
  std::shared_ptr<const store::View> state;
};

class Backups {
 public:
  explicit Backups(Machines& machines) : machines_(machines) {}

  // Whether the reading or filling of the volume with this name is to fail.
  using Fails = std::function<bool(const std::string& name)>;
  const StoredBackup& back_up(const Fails& fails);
  // Fills the plan's targets in place of their data, and makes its writes.
  Result<backup::RestorePlan> restore(const StoredBackup& from, backup::RestoreWish wish,
                                      const Fails& fails);
  const Tokens& tokens_of(const backup::Entry& entry) const {
    return snapshots_.at(entry.copy.snapshot);
  }

  std::vector<StoredBackup> stored;
  // Called between any two steps of a job, while the cluster goes on. If it returns false, a restore dies
  // there, and a backup loses its holds.
  std::function<bool()> meanwhile = [] { return true; };
  // Called before a restore replaces the files of a volume with those of the entry with this index.
  std::function<void(const Place&, size_t entry)> on_fill = [](auto&&...) {};
  // Called when a restore has made its writes.
  std::function<void(const backup::RestorePlan&)> on_written = [](auto&&) {};
  // Called when a restore gives up the data of a lost node.
  std::function<void(const Place&)> on_give_up = [](const Place&) {};

 private:
  Status hold(const model::Operation& wanted);
  // Lets the cluster go on, and renews the holds. Fails if the job or one of its holds is gone.
  Status pause();
  void end_holds();
  backup::Outcome read(const backup::Step& step, const Fails& fails);
  Status stop_users(const backup::Target& target);
  Status fill(const backup::Target& target, const backup::Entry& entry);
  Status make_writes(backup::RestorePlan& plan);

  Machines& machines_;
  std::map<std::string, Tokens> snapshots_;
  std::vector<model::Operation> holds_;  // of the running job
};

}  // namespace skep::sim
