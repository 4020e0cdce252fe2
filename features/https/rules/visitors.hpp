// Tells from the proxies' counters whether a site fails too many requests. Pure; any thread.
//
// Every ten seconds, a site's score rises by its failures beyond a limit, and falls by what it stays
// below that, but by at most two either way. The limit is 5 % of the requests, and twice the share
// that failed in the hour before. So a steady trickle of errors never adds up, one burst isn't
// enough, and a site with one request a minute is still judged, only later. A site is *failing* once
// its score is five and three clients have had failures: one crawler on a broken URL isn't news.
//
// It can't tell new tasks from old ones, because the proxy's server is a virtual IP. It misses a rise
// to 3 %, requests that hang, and sites with fewer than three clients.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/model/releases.hpp"

namespace skep::https {

inline constexpr std::chrono::seconds kSamplePeriod{10};

// What a service's sites have answered.
struct Traffic {
  uint64_t requests = 0;
  uint64_t failures = 0;            // with a status from 500 on, also the proxy's own
  std::set<std::string> clients{};  // some of those that have had failures lately
  bool is_refusing = false;         // its last connections have all failed
};
using TrafficByService = std::map<std::string, Traffic>;

// Follows the counters of one node's proxy.
class ProxyCounters {
 public:
  // Adds to `sample` what is new in `report` (see report_traffic in haproxy_script.cpp). The first report has
  // nothing new. Returns false if the text is no report.
  bool add(std::string_view report, TrafficByService& sample);

 private:
  std::string process_;  // a reload starts another, whose counters begin at 0
  TrafficByService last_;
};

class SiteScore {
 public:
  // Takes the sample of the period that has ended `now`.
  void add(const Traffic& sample, model::WallTime now);
  // Says that another version has served since `time`. If the failures began before, fewer successes end them.
  void note_release(model::WallTime time) { released_at_ = time; }
  // Goes on from an earlier leader's verdict.
  void resume(const model::FailingService& verdict, model::WallTime now);
  // The verdict without the service's name, if the site is failing.
  std::optional<model::FailingService> verdict() const;

 private:
  struct Counts {
    uint64_t requests = 0, failures = 0;
  };

  std::deque<Counts> calm_;  // the periods of the last hour in which the score stayed at 0
  model::WallTime released_at_;
  double score_ = 0;
  // The rest is about the time since the score left 0.
  model::WallTime since_, last_failure_;
  Counts total_;
  uint64_t successes_in_a_row_ = 0;
  std::set<std::string> clients_;
  bool is_failing_ = false;
};

}  // namespace skep::https
