// A line of a task's log, and the binary record in which a node sends it to a manager:
//
//   kind (1 byte), time (8), task id (16), size of details (4), size of text (4), details, text
//
// The details are the line's attributes. Numbers are big-endian. JSON would be too slow, because
// the manager's event loop decodes every line of every node. No I/O.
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
  // These aren't sent: the manager fills them in.
  model::NodeId node;
  model::ServiceId service;
  bool operator==(const TaskLine&) const = default;
};

// The text of a node's history_end. That of skep 1.0 is empty, which tells the manager that the
// node has ignored a part of the search.
constexpr std::string_view kKnowsLogSearch = "search";

// Encodes `line` as a binary record, and appends it to `bytes`.
void encode_task_line(const TaskLine& line, std::string* bytes);

// Decodes log lines from bytes that arrive in arbitrary pieces. Buffers at most a line and a piece.
class TaskLineDecoder {
 public:
  // Adds input. Requires: next() has returned nullopt since the last call of feed().
  void feed(std::string_view piece);
  // Returns the next line, or nullopt if more input is needed. Errors: internal, if malformed.
  Result<std::optional<TaskLine>> next();

 private:
  std::string bytes_;
  size_t taken_ = 0;  // how much of bytes_ is decoded
};

}  // namespace skep::api
