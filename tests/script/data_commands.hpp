// The commands of transcripts that concern data, and the operations that the leader carries out on it.
//
//   movable NAME FROM TO        lists what a move would take
//   move NAME FROM TO           begins a move, whose checks pass; `redirect` begins one without a copy
//   convert NAME NODE           the same for a conversion; `remove_data` for a removal
//   work [FAILURE...]           lists the actions of the last operation's step, which then ends
//   moved                       its remaining steps succeed
//   call_off                    calls it off
//   removed NAME NODE           the node reports that a person has removed the volume there
//   filled NAME NODE            a person has restored an archive into the volume there
//   run                         begins a one-off command of the service, named SERVICE-run
//   data                        lists the rows
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "tests/unit/planner/world.hpp"

namespace skep::script {

class DataScript {
 public:
  explicit DataScript(test::World& world) : world_(world) {}

  // Returns lines to print, or the command's error. Nullopt: it is no command of this file.
  std::optional<Result<std::string>> act(const std::string& verb, std::istream& words,
                                         model::ServiceId service);
  // A line for the last operation until it has ended well. Asserts the invariant of data.
  std::string state() const;

 private:
  Result<std::string> begin(model::Operation::Kind kind, std::istream& words);
  Result<std::string> work(const std::string& failure);
  Result<std::string> finish_all();
  Result<std::string> change(model::OperationChange::Kind kind, const model::Operation& operation);
  Result<std::string> movable(std::istream& words) const;
  Result<std::string> run_once(model::ServiceId service);
  std::string report_removal(std::istream& words);
  Result<std::string> fill(std::istream& words);
  std::string rows() const;
  model::NodeId node(std::istream& words) const;

  test::World& world_;
  model::OperationId last_;
};

}  // namespace skep::script
