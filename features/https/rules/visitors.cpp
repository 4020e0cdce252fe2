// The score is a cumulative sum. tests/unit/planner/visitors_test.cpp checks its bounds on random traffic.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/visitors.hpp"

#include <algorithm>

#include "core/base/text.hpp"

namespace skep::https {
namespace {

constexpr double kShareMin = 0.05, kShareMax = 0.5;
constexpr double kStepMax = 2, kFailingScore = 5, kScoreMax = 10;
constexpr size_t kClientsMin = 3;
constexpr uint64_t kUsualRequestsMin = 100;  // one failure among a few requests says little
constexpr size_t kCalmPeriodsMax = std::chrono::hours(1) / kSamplePeriod;
// Either ends a verdict sooner than the score would.
constexpr std::chrono::minutes kQuietTime{10};
constexpr uint64_t kSuccessesToEnd = 60, kSuccessesAfterRelease = 10;

}  // namespace

bool ProxyCounters::add(std::string_view report, TrafficByService& sample) {
  std::string process;
  TrafficByService present;
  for (const std::string& line : model::split(report, '\n')) {
    const std::vector<std::string> words = model::split(line, ' ');
    if (line.starts_with("process ")) process = line;
    if (words.size() < 5 || words[0] != "site") continue;
    Traffic& sum = present[words[1]];
    sum.requests += model::parse_number<uint64_t>(words[2]).value_or(0);
    sum.failures += model::parse_number<uint64_t>(words[3]).value_or(0);
    sum.is_refusing |= words[4] == "true";
    sum.clients.insert(words.begin() + 5, words.end());
  }
  if (process.empty()) return false;
  if (process != process_) last_ = process_.empty() ? present : TrafficByService();
  for (const auto& [service, now] : present) {
    const Traffic& before = last_[service];
    Traffic& sum = sample[service];
    sum.requests += now.requests - std::min(now.requests, before.requests);
    sum.failures += now.failures - std::min(now.failures, before.failures);
    sum.is_refusing |= now.is_refusing;
    sum.clients.insert(now.clients.begin(), now.clients.end());
  }
  process_ = process;
  last_ = std::move(present);
  return true;
}

void SiteScore::add(const Traffic& sample, model::WallTime now) {
  Counts usual;
  for (const Counts& period : calm_) {
    usual.requests += period.requests;
    usual.failures += period.failures;
  }
  const auto real = [](uint64_t count) { return static_cast<double>(count); };
  const double limit =
      std::min(kShareMax, kShareMin + 2 * real(usual.failures) /
                                          real(std::max(kUsualRequestsMin, usual.requests)));
  const double excess = real(sample.failures) - limit * real(sample.requests);
  if (score_ == 0) since_ = now;
  score_ = std::clamp(score_ + std::clamp(excess, -kStepMax, kStepMax), 0.0, kScoreMax);
  if (sample.failures > 0) last_failure_ = now;
  successes_in_a_row_ = sample.failures > 0 ? 0 : successes_in_a_row_ + sample.requests;
  total_ = {total_.requests + sample.requests, total_.failures + sample.failures};
  for (const std::string& client : sample.clients) {
    if (sample.failures > 0 && clients_.size() < kClientsMin) clients_.insert(client);
  }
  is_failing_ |= score_ >= kFailingScore && clients_.size() >= kClientsMin;
  const bool has_recovered =
      is_failing_ &&
      successes_in_a_row_ >= (since_ < released_at_ ? kSuccessesAfterRelease : kSuccessesToEnd);
  if (score_ > 0 && !has_recovered && now - last_failure_ < kQuietTime) return;
  if (!is_failing_) calm_.push_back(total_);
  if (calm_.size() > kCalmPeriodsMax) calm_.pop_front();
  score_ = 0;
  total_ = {};
  clients_.clear();
  is_failing_ = false;
}

void SiteScore::resume(const model::FailingService& verdict, model::WallTime now) {
  score_ = kFailingScore;
  since_ = verdict.since;
  last_failure_ = now;
  total_ = {100, verdict.percent};
  is_failing_ = true;
}

std::optional<model::FailingService> SiteScore::verdict() const {
  if (!is_failing_) return std::nullopt;
  const uint64_t percent = 100 * total_.failures / std::max<uint64_t>(1, total_.requests);
  return model::FailingService{"", static_cast<uint32_t>(std::min<uint64_t>(percent, 100)), since_};
}

}  // namespace skep::https
