// Each rule keeps the newest backup of so many periods that have one, as restic's `forget` does.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/retention.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"

namespace skep::backup {
namespace {

constexpr char kKeptOfAStack[] = "last=3";

constexpr std::chrono::hours kClockSkewMax{3};  // between the managers that write and read a backup

// The rules, with the length of the part of a time's text that names their period.
constexpr std::pair<std::string_view, size_t> kPeriods[] = {
    {"last", 64}, {"hourly", 13}, {"daily", 10}, {"weekly", 0}, {"monthly", 7}, {"yearly", 4}};

std::string period_of(model::WallTime time, size_t length) {
  if (length > 0) return model::time_text(time).substr(0, length);
  const auto day = std::chrono::floor<std::chrono::days>(model::Nanoseconds(time.unix_ns)).count();
  return std::to_string((day + 3) / 7);  // 1970 began on a Thursday, and a week on a Monday
}

// The ids of those of `backups`, the newest first, that a rule keeps.
std::set<std::string> kept_by(const std::string& keep, const std::vector<Listed>& backups) {
  std::set<std::string> kept;
  for (const std::string& rule : model::split(keep, ',')) {
    const std::vector<std::string> parts = model::split(rule, '=');
    const size_t length = std::ranges::find_if(kPeriods, [&](const auto& one) {
                            return one.first == parts[0];
                          })->second;
    const size_t count = model::parse_number<uint16_t>(parts[1]).value();
    std::set<std::string> periods;
    for (const Listed& one : backups) {
      if (periods.size() < count && periods.insert(period_of(one.time, length)).second)
        kept.insert(one.id);
    }
  }
  return kept;
}

}  // namespace

Status validate_retention(const std::string& keep) {
  for (const std::string& rule : model::split(keep, ',')) {
    const std::vector<std::string> parts = model::split(rule, '=');
    const auto is_named = [&](const auto& period) { return period.first == parts[0]; };
    if (parts.size() != 2 || std::ranges::none_of(kPeriods, is_named) ||
        parts[1].starts_with('0') || !model::parse_number<uint16_t>(parts[1])) {
      return fail(ErrorKind::invalid, "can't keep '" + rule +
                                          "': expected last, hourly, daily, weekly, monthly or "
                                          "yearly with a count above 0, as in daily=7,weekly=4");
    }
  }
  return {};
}

void sort_backups(std::vector<Listed>& backups, model::WallTime now) {
  std::ranges::stable_sort(backups, {}, [&](const Listed& one) {
    return std::pair(one.time <= now + kClockSkewMax, one.time);
  });
}

std::vector<Listed> expired(std::vector<Listed> backups, const std::string& cluster,
                            const std::string& keep, model::WallTime now) {
  std::ranges::stable_sort(backups, std::greater(), &Listed::time);
  std::erase_if(backups, [&](const Listed& one) {
    return one.cluster != cluster || one.pinned || one.time > now;
  });
  std::vector<Listed> complete, partial;
  std::map<std::string, std::vector<Listed>> by_stack;
  for (const Listed& one : backups) {
    if (!one.stack.empty() && !one.complete) continue;  // its deploy wasn't made
    (!one.stack.empty() ? by_stack[one.stack] : one.complete ? complete : partial).push_back(one);
  }
  std::set<std::string> kept = kept_by(keep, complete);
  for (const auto& own : by_stack) kept.merge(kept_by(kKeptOfAStack, own.second));
  // Partial backups are thinned among themselves, and go once all kept complete ones are newer.
  model::WallTime oldest;
  for (const Listed& one : complete) {
    if (kept.contains(one.id)) oldest = one.time;
  }
  std::erase_if(partial, [&](const Listed& one) { return one.time < oldest; });
  kept.merge(kept_by(keep, partial));
  std::erase_if(backups, [&](const Listed& one) { return kept.contains(one.id); });
  return backups;
}

}  // namespace skep::backup
