// A line of a task's log, and the form in which a node sends it to a manager.
//
// A record is its kind (1 byte), time (8), task (16), the sizes of its details and its text (4
// each), and then those two. Numbers are big-endian. It isn't JSON, because a manager's loop
// decodes every line of every node. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::api {

struct TaskLine {
  enum class Kind : uint8_t {
    out,
    err,
    problem,      // `text` says why lines of this task are missing
    history_end,  // the sender has sent all that was written before `time`
  };
  Kind kind = Kind::out;
  model::WallTime time;
  model::TaskId task;
  std::string text;
  std::string details;  // from log_details()
  model::NodeId node;   // not sent: the manager fills it in
  bool operator==(const TaskLine&) const = default;
};

// Appends the record to `bytes`.
void encode_task_line(const TaskLine& line, std::string* bytes);

// Decodes records from pieces that are cut anywhere. Holds one record and one piece at most.
class TaskLineDecoder {
 public:
  // Requires: next() has returned nullopt since the last call.
  void feed(std::string_view piece);
  // Returns nullopt if it needs another piece. Errors: internal, for a malformed record.
  Result<std::optional<TaskLine>> next();

 private:
  std::string bytes_;
  size_t taken_ = 0;  // how much of bytes_ is decoded
};

}  // namespace skep::api
