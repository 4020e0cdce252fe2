// The users' stack files, and the commands that they run on them, through the real rules of stacks and keys.
//
// A stack has one *main* service, which its user may rename. Names overlap on purpose: the stack `shop` may call
// its service `test_db`, and so be the namesake of the `db` of `shop_test`. The same goes for volumes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/data/ledger.hpp"
#include "tests/sim/data/operations.hpp"
#include "tests/sim/random.hpp"

namespace skep::sim {

class Stacks {
 public:
  // With `has_standbys`, most stacks get a standby.
  Stacks(Machines& machines, Ledger& ledger, Operations& operations, Random& random,
         bool has_standbys);

  // Chooses a stack, which is `focus` while that is set.
  std::string some_stack();
  std::string focus;

  // Each of these chooses its stack, and does nothing if that doesn't suit.
  void deploy();
  void rename_service();
  // Deploys a new upload of the stack's folder.
  void edit();
  void scale();
  void toggle_standby();
  void roll_back();
  void remove();
  void remove_with_volumes();
  // Deploys or removes a service of another stack, which mounts a volume as `external`.
  void toggle_guest();
  // As `skep stack run`. The command runs until end_command().
  void run_command();
  void end_command();

 private:
  struct File {
    model::ServiceSpec main;
    bool has_worker = false;  // a second service, which shares the main one's volumes
    bool has_key = false;     // a user who has only this stack deploys it
  };

  File new_file(const std::string& stack);
  std::string name_for_main(const std::string& stack, bool has_key);
  // Deploys the file as `change` leaves it, with --prune.
  void deploy_with(const std::function<void(File&)>& change);
  Status deploy_file(const std::string& stack, const File& file);
  void remove_stack(const std::string& stack);

  Machines& machines_;
  Ledger& ledger_;
  Operations& operations_;
  Random& random_;
  const bool has_standbys_;
  std::map<std::string, File> files_;  // by stack
  uint64_t serial_ = 0;
};

}  // namespace skep::sim
