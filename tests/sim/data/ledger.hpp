// What users may expect of their data. It knows every write, and what people have ordered or accepted. It reads
// none of the managers' rows about data. Its rules:
//
//   1. skep never deletes the last volume that has a token, unless a person has given that token up.
//   2. A replica that is to stay with its data never runs without the tokens that it has had. The same holds for
//      its one-off commands, and for a service that has taken its place under another name.
//   3. A complete backup has every token that nobody has given up.
//   4. After a restore, a replica has the tokens that it had in the backup.
//   5. No volume has two writers, unless the user has asked for both.
//   6. No stack reads or removes the tokens of another, unless it has declared the volume as external.
//
// Each exception is a rule of the manual, which its comment names.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/standby/rules/sets.hpp"
#include "tests/sim/data/backups.hpp"

namespace skep::sim {

// A container label of each stack's main service. Its user never asks for two of those on one volume.
inline constexpr const char* kMainLabel = "main";
inline constexpr const char* kGuestService = "guest_app";

inline bool is_one_off(const model::ServiceSpec& spec) {
  return spec.labels.contains(std::string(model::kAttendedLabel));
}

class Ledger {
 public:
  // Sets the hooks of both.
  Ledger(Machines& machines, Backups& backups);

  // The first rule that was broken.
  const std::optional<std::string>& failure() const { return failure_; }
  void check(bool holds, const std::string& what);
  // Checks the managers' own invariant, and rule 2 for all containers.
  void check_all();
  std::string text_of(const Place& place) const;
  // Whether the managers want the container to run, and hear of it.
  bool is_passed_over(const Place& place);
  bool is_heard(const Machines::Container& container) const;
  // Whether any volume of the stack has ever had files.
  bool has_had_data(const std::string& stack) const { return stacks_with_data_.contains(stack); }

  // --- what people do

  // The name that the stack's main service has, or had last.
  std::string main_service_of(const std::string& stack);
  void follow_rename(const std::string& stack, const std::string& from, const std::string& to);
  // A person deletes or replaces the volume, or does without it.
  void give_up(const Place& place);
  // As give_up(), but on the order of `stack rm --volumes`.
  void order_removal(const std::string& stack, const Place& place);
  // No replica is kept on that node for the volume any more.
  void follow_removal(const Place& place);

  // --- what happens

  // The files are gone, and nobody has accepted that: a backup must not say that it is complete.
  void lose_files(const Place& place);
  // Call it before the node is lost or leaves.
  void follow_loss(model::NodeId node);
  void follow_leaving(model::NodeId node);
  void follow_new_cluster();
  void follow_move(const Place& from, model::NodeId to);
  // A person has accepted the loss of what was written since `shown`.
  void follow_promotion(const standby::Set& before, model::NodeId to, model::WallTime shown);

  // Make a backup or a restore, and check it.
  const StoredBackup& back_up(const Backups::Fails& fails);
  Result<backup::RestorePlan> restore(size_t backup, const backup::RestoreWish& wish,
                                      const Backups::Fails& fails);

  uint64_t checked_starts = 0;

 private:
  // One mount of one replica. A volume that services share has only its name, as `target`.
  struct Use {
    std::string stack, service;
    uint64_t slot = 0;
    std::string target;
    auto operator<=>(const Use&) const = default;
  };
  struct Promise {
    Tokens tokens{};
    Place home{};               // where it has last had them
    bool is_inherited = false;  // from a service of another name, and it has yet to start
  };
  struct Token {
    std::string stack;
    model::WallTime time;  // when it was last written, perhaps by a restore
  };

  const store::View& view() const { return machines_.view(); }
  std::optional<Use> use_of(const Machines::Container& container, const model::Mount& mount,
                            const Place& place) const;
  std::optional<Use> present_use(Use use);
  void check_found(const Machines::Container& container, const model::Mount& mount,
                   const Place& place);
  void check_start(const model::Task& task, const model::Mount& mount, const Place& place);
  void check_writers(const Machines::Container& container, const Place& place);
  void check_overwrite(const Place& place);
  void follow_first_write(const Machines::Container& container, const Place& place);
  void follow_write(const model::Task& task, const model::Mount& mount, const Place& place);
  bool keeps_other_node(const Use& use, const Place& home) const;
  void follow_restore(size_t backup, const std::map<size_t, Place>& filled,
                      const backup::RestorePlan* plan);
  void release(const Tokens& tokens);
  void abandon_writers(const Place& place);

  Machines& machines_;
  Backups& backups_;
  std::vector<Token> tokens_ = {{}};  // by number
  std::map<Use, Promise> promised_;
  std::map<Use, Place>
      kept_;  // what each replica has had last under its own name, even a former one
  std::map<Place, Tokens> owed_;  // what a complete backup must have, even if its disk is gone
  std::set<Place> guarded_;       // by the label skep.backup, or by a copy
  Tokens given_up_;               // that skep may delete
  // Containers whose replica has left them, or may have. Nothing is promised about what they still write.
  std::set<std::pair<model::TaskId, Place>> abandoned_;
  std::set<std::pair<model::TaskId, Place>> doomed_;  // their volume is to be removed
  std::map<Place, model::WallTime> written_unheard_;  // folders whose first writer was cut off
  std::set<std::string> forked_;  // the names of those that have two copies since
  std::vector<std::vector<std::vector<Use>>> holders_;  // for each backup, of each entry
  std::map<std::string, std::string> main_services_;    // by stack
  std::set<std::string> stacks_with_data_;
  std::optional<std::string> failure_;
};

}  // namespace skep::sim
