// RE2 does the matching, because it has Unicode's tables of cases and needs no lowered copy of each line.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/log_search.hpp"

#include <re2/re2.h>

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/base/url.hpp"

namespace skep::api {
namespace {

constexpr size_t kSearchTextBytesMax = 256;
constexpr size_t kContextLinesMax = 1000;
constexpr size_t kContextBytesMax = 16 << 20;  // of the lines that one request holds on a node

size_t held_size(const agent::LogLine& line) {
  return sizeof line + line.text.size();
}

}  // namespace

Result<LogSearch> LogSearch::parse(const Request& request) {
  LogSearch search;
  search.text_ = request.query_value("grep");
  if (search.text_.size() > kSearchTextBytesMax)
    return fail(ErrorKind::invalid, "query grep: at most 256 bytes");
  if (const std::string_view context = request.query_value("context"); !context.empty()) {
    const std::optional<size_t> lines = model::parse_number<size_t>(context);
    if (!lines || *lines > kContextLinesMax)
      return fail(ErrorKind::invalid, "query context: expected a number of lines, at most 1000");
    search.context_lines_ = *lines;
  }
  if (search.text_.empty()) return search;
  RE2::Options options(RE2::Quiet);
  options.set_literal(true);
  options.set_case_sensitive(false);
  search.pattern_ = std::make_shared<const RE2>(search.text_, options);
  if (!search.pattern_->ok()) return fail(ErrorKind::invalid, "query grep: the text isn't UTF-8");
  return search;
}

std::string LogSearch::query_text() const {
  if (!pattern_) return "";
  return "&grep=" + model::url_escape(text_) + "&context=" + std::to_string(context_lines_);
}

std::string_view LogSearch::lost_on_old_nodes() const {
  if (pattern_ && context_lines_ > 0) return "shows no lines around a match";
  const auto is_ascii = [](unsigned char byte) { return byte < 0x80; };
  return std::ranges::all_of(text_, is_ascii) ? "" : "ignores only the case of A to Z";
}

LogExcerpts::LogExcerpts(LogSearch search, size_t readers)
    : search_(std::move(search)), held_bytes_max_(kContextBytesMax / readers) {}

std::span<agent::LogLine> LogExcerpts::pick(std::span<agent::LogLine> lines) {
  if (!search_.pattern_) return lines;
  picked_.clear();
  for (agent::LogLine& line : lines) {
    if (RE2::PartialMatch(line.text, *search_.pattern_)) {
      held_.push_back(std::move(line));
      if (has_matched_ && has_gap_) picked_.push_back({.time = held_.front().time, .text = "--\n"});
      for (agent::LogLine& held : held_) picked_.push_back(std::move(held));
      held_.clear();
      held_bytes_ = 0;
      owed_lines_ = search_.context_lines_;
      has_matched_ = true;
      has_gap_ = false;
    } else if (owed_lines_ > 0) {
      --owed_lines_;
      picked_.push_back(std::move(line));
    } else if (search_.context_lines_ > 0) {
      hold(std::move(line));
    }
  }
  return picked_;
}

void LogExcerpts::hold(agent::LogLine&& line) {
  held_bytes_ += held_size(line);
  held_.push_back(std::move(line));
  while (held_.size() > search_.context_lines_ || held_bytes_ > held_bytes_max_) {
    held_bytes_ -= held_size(held_.front());
    held_.pop_front();
    has_gap_ = true;
  }
}

}  // namespace skep::api
