// Searches the log of a task, as `grep -F -i -C` does: for a plain text in any case, with the lines around each match.
//
// Case is ignored letter by letter, in any script: "ü" finds "Ü", but "ß" doesn't find "SS". The text must be UTF-8.
// A line need not be, and its other bytes just match nothing.
//
// Each task is searched by itself, on its node, so a match's surroundings are that task's own lines. No I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "daemon/agent/containers/containers.hpp"
#include "daemon/api/http/http.hpp"

namespace re2 {
class RE2;
}

namespace skep::api {

// What a request searches for. Copies share the compiled text.
class LogSearch {
 public:
  // Reads the parameters `grep` and `context`. Errors: invalid.
  static Result<LogSearch> parse(const Request& request);
  // The inverse of parse(). Each parameter begins with "&".
  std::string query_text() const;
  // What a node of skep 1.0 leaves out of this search, or "" if nothing.
  std::string_view lost_on_old_nodes() const;

 private:
  friend class LogExcerpts;

  std::string text_;
  std::shared_ptr<const re2::RE2> pattern_;  // null: every line matches
  size_t context_lines_ = 0;                 // on each side of a match
};

// Picks the lines of one log that a search shows. With context, a line "--" stands where lines are left out between two.
class LogExcerpts {
 public:
  // `readers` is the number of logs that are searched at once. They share the memory for the lines before a match.
  LogExcerpts(LogSearch search, size_t readers);

  // Takes the log's next lines, and returns those to show now. They are valid until the next call.
  std::span<agent::LogLine> pick(std::span<agent::LogLine> lines);

 private:
  void hold(agent::LogLine&& line);

  LogSearch search_;
  size_t held_bytes_max_;
  std::deque<agent::LogLine> held_;  // shown if a match follows
  size_t held_bytes_ = 0;
  size_t owed_lines_ = 0;  // to the last match
  bool has_matched_ = false;
  bool has_gap_ = false;  // lines were left out since the last match
  std::vector<agent::LogLine> picked_;
};

}  // namespace skep::api
