// Says which task a line of a service's log is from: by ids among its details, as Docker's clients expect, or by names
// before its text, as in "web.1.TASK@NODE    | ". Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "core/store/view.hpp"
#include "daemon/api/logs/log_format.hpp"
#include "daemon/api/logs/task_line.hpp"

namespace skep::api {

class LineOrigins {
 public:
  struct Style {
    enum class Kind : uint8_t { details, none, names, ids };
    Kind kind = Kind::details;
    size_t task_id_digits = 0;  // with `names` and `ids`
  };

  explicit LineOrigins(Style style) : style_(style) {}

  // All that precedes the line's text, valid until the next call. `store` may be null.
  std::string_view prefix(const store::View* store, const LogFormat& format, TaskLine& line);

 private:
  std::string origin(const store::View* store, const TaskLine& line, std::string slot) const;

  const Style style_;
  std::map<std::pair<model::TaskId, model::NodeId>, std::string> known_;
  std::string text_;
};

}  // namespace skep::api
