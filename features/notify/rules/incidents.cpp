// A look gathers the causes that are seen, updates their levels, ends incidents, and then begins some.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/rules/incidents.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::notify {
namespace {

using model::Incident;
using model::Nanoseconds;

constexpr Nanoseconds kDelayDefault = std::chrono::minutes(1);
constexpr Nanoseconds kUpgradeTime =
    std::chrono::hours(1);  // a longer one may have been interrupted
constexpr Nanoseconds kRelapseWithin = std::chrono::hours(1);
// A critical incident is told as a warning again only after this. The warning that follows a crash loop
// is shorter, so that ends with one all-clear.
constexpr Nanoseconds kCalmingTime = std::chrono::minutes(5);
constexpr int kRelapsesMax = 5;  // so an all-clear waits 32 delays at most
// All of these bound the cluster's row. Further causes share one incident, which is told again
// whenever a new one joins it.
constexpr size_t kIncidentsMax = 32;
constexpr size_t kOverflowNamedMax = 3;
constexpr size_t kNoticesMax = 96;
constexpr size_t kTextBytesMax = 200;
constexpr char kOverflowKey[] = "more";

// A node or a user may have chosen parts of the text.
std::string short_text(const std::string& text) {
  std::string shown = model::printable(text);
  return shown.size() <= kTextBytesMax ? shown
                                       : model::printable(shown.substr(0, kTextBytesMax)) + "...";
}

std::string key_of(const status::Subject& subject, std::string_view topic) {
  return fmt::format("{}/{}/{}", subject.kind, subject.id, topic);
}

std::string command_for(const status::Problem& problem) {
  if (!problem.command.empty()) return problem.command;
  if (problem.subject.name.empty() ||
      (problem.topic != status::kTasksTopic && problem.check != status::Check::updates))
    return "skep status";
  return (problem.task ? "skep service logs " : "skep service ps --no-trunc ") +
         problem.subject.name;
}

// A cause that is seen in this look.
struct Sighting {
  Incident incident{};  // without `since`
  const status::Problem* problem = nullptr;
  bool is_consequence = false;       // of a node that is down, whose incident speaks for it
  std::set<std::string> services{};  // that are this one's consequences
  const Incident* remedy = nullptr;  // the first consequence that one command mends
};

}  // namespace

class IncidentTracker::Look {
 public:
  Look(IncidentTracker& tracker, const store::View& view, model::WallTime now)
      : tracker_(tracker), causes_(tracker.causes_), view_(view), now_(now) {}

  model::Notifications run(const std::vector<status::Problem>& problems, Nanoseconds passed) {
    gather(problems);
    for (const Incident& incident : state_.incidents) causes_.try_emplace(incident.key);
    for (const auto& seen : seen_) causes_.try_emplace(seen.first);
    for (auto& [key, cause] : causes_) follow(key, cause, passed);
    for (const auto& seen : seen_) {
      if (!incident_of(seen.first) && is_due(seen.first, 1) && incident_of(kOverflowKey))
        causes_.at(kOverflowKey).gone_for = {};
    }
    end_incidents();
    begin_incidents();
    std::erase_if(causes_, [&](const auto& one) {
      const Cause& cause = one.second;
      return !incident_of(one.first) && !seen_.contains(one.first) &&
             cause.level == Nanoseconds() && (!cause.has_ended || cause.gone_for > kRelapseWithin);
    });
    trim_notices(state_);
    return std::move(state_);
  }

 private:
  Incident* incident_of(const std::string& key) {
    const auto found = std::ranges::find(state_.incidents, key, &Incident::key);
    return found == state_.incidents.end() ? nullptr : &*found;
  }

  // Whether this is about a node that has said that it shuts down, and so is expected back.
  bool is_planned(const status::Problem& problem) const {
    const auto id = model::NodeId::parse(problem.subject.id);
    const auto node = id && problem.topic == status::kDownTopic ? view_.node(*id) : nullptr;
    return node && (node->is_shutting_down() || node->status.may_be_rebooting);
  }

  void gather(const std::vector<status::Problem>& problems) {
    for (const status::Problem& problem : problems) {
      const std::string key =
          key_of(problem.subject,
                 problem.topic.empty() ? status::check_name(problem.check) : problem.topic);
      Sighting& seen = seen_[key];
      // The worst comes first. But "is down" says more than "is unreachable as a manager".
      if (seen.problem &&
          (problem.check != status::Check::nodes || seen.problem->check == problem.check))
        continue;
      seen.problem = &problem;
      seen.incident = {key, seen.incident.is_critical || problem.level == status::Level::critical,
                       short_text(problem.what), command_for(problem)};
      awaits_reboot_ |= is_planned(problem) && !incident_of(key);
    }
    for (auto& [key, seen] : seen_) {
      const auto node =
          seen_.find(key_of({"node", seen.problem->caused_by.str()}, status::kDownTopic));
      if (!seen.problem->caused_by || node == seen_.end()) continue;
      seen.is_consequence = true;
      if (seen.problem->subject.kind == "service")
        node->second.services.insert(seen.problem->subject.name);
      if (!seen.problem->command.empty() && !node->second.remedy)
        node->second.remedy = &seen.incident;
      node->second.incident.is_critical |= seen.incident.is_critical;
    }
    for (auto& [key, seen] : seen_) {
      if (seen.services.empty()) continue;
      const size_t others = seen.services.size() - 1;
      seen.incident.what +=
          ", which affects " + *seen.services.begin() +
          (others == 0 ? ""
                       : fmt::format(" and {} more service{}", others, others == 1 ? "" : "s"));
    }
    for (auto& [key, seen] : seen_) {
      if (!seen.remedy) continue;
      seen.incident.what += "; " + seen.remedy->what;
      seen.incident.command = seen.remedy->command;
    }
  }

  // A node that is down isn't asked about its disks, so nothing says that they have got better.
  bool is_out_of_sight(const std::string& key) const {
    return seen_.contains(key.substr(0, key.rfind('/') + 1) + std::string(status::kDownTopic));
  }

  void follow(const std::string& key, Cause& cause, Nanoseconds passed) {
    const auto seen = seen_.find(key);
    if (seen == seen_.end()) {
      cause.level = std::max(Nanoseconds(), cause.level - passed);
      cause.critical_for = {};
      if (!is_out_of_sight(key)) cause.gone_for += passed;
      return;
    }
    const Sighting& now = seen->second;
    // While a node reboots, its services lack tasks, their clients fail, and its peers miss it.
    const bool is_excused =
        now.is_consequence || (awaits_reboot_ && (now.problem->topic == status::kTasksTopic ||
                                                  now.problem->check == status::Check::updates ||
                                                  now.problem->check == status::Check::networks));
    if (cause.level == Nanoseconds()) {
      cause.since = now_;
      cause.was_critical = false;
      cause.overflow_notice = 0;
    }
    // A cause that is new may have begun just now, so it starts with the least level.
    const Nanoseconds gain = cause.level == Nanoseconds() ? Nanoseconds(1) : passed;
    cause.level = is_excused ? Nanoseconds() : std::min(cause.level + gain, needed_level(now));
    cause.critical_for =
        now.incident.is_critical && !is_excused ? cause.critical_for + gain : Nanoseconds();
    cause.warning_for = now.incident.is_critical ? Nanoseconds() : cause.warning_for + gain;
    cause.was_critical |= now.incident.is_critical;
    cause.gone_for = {};
  }

  Nanoseconds needed_level(const Sighting& seen) const {
    // Of the updates, only an upgrade of skep itself is about no service.
    if (seen.problem->check == status::Check::updates && seen.problem->subject.id.empty())
      return std::max(delay_, kUpgradeTime);
    return is_planned(*seen.problem) ? std::max(delay_, model::kRebootGraceDefault) : delay_;
  }
  bool is_due(const std::string& key, int share) const {
    return causes_.at(key).level >= needed_level(seen_.at(key)) / share;
  }

  void note(const Incident& incident, model::WallTime ended_at = {}) {
    state_.notices.push_back({++state_.last_number, incident, ended_at});
  }

  void end_incidents() {
    std::erase_if(state_.incidents, [&](const Incident& incident) {
      Cause& cause = causes_.at(incident.key);
      if (cause.gone_for < delay_ * (1 << cause.relapses)) return false;
      cause.has_ended = true;
      note(incident, now_ + -cause.gone_for);
      return true;
    });
  }

  // Once one cause is due, those that are half-way there join it, to save a second message.
  void begin_incidents() {
    const bool any_is_due = std::ranges::any_of(seen_, [&](const auto& seen) {
      return !incident_of(seen.first) && !is_in_overflow(seen.first) && is_due(seen.first, 1);
    });
    std::vector<std::string> left_over;  // the worst first
    tracker_.is_undecided_ = false;
    for (const bool critical_ones : {true, false}) {
      for (auto& [key, seen] : seen_) {
        Cause& cause = causes_.at(key);
        if (cause.was_critical != critical_ones) continue;
        if (Incident* known = incident_of(key)) {
          const Nanoseconds changed_for =
              known->is_critical ? cause.warning_for : cause.critical_for;
          if (changed_for < delay_ + (known->is_critical ? kCalmingTime : Nanoseconds())) continue;
          seen.incident.since = now_ + -changed_for;
          note(*known = seen.incident);
        } else if (is_in_overflow(key)) {
          continue;
        } else if (!any_is_due || !is_due(key, 2)) {
          tracker_.is_undecided_ |= !seen.is_consequence;
        } else if (state_.incidents.size() >= kIncidentsMax) {
          left_over.push_back(key);
        } else {
          if (std::exchange(cause.has_ended, false))
            cause.relapses = std::min(cause.relapses + 1, kRelapsesMax);
          seen.incident.since = cause.since;
          seen.incident.is_critical = cause.was_critical;
          note(state_.incidents.emplace_back(seen.incident));
        }
      }
    }
    if (!left_over.empty()) tell_overflow(left_over);
  }

  bool is_in_overflow(const std::string& key) const {
    const uint64_t number = causes_.at(key).overflow_notice;
    return number != 0 && number <= stored_number_;
  }

  void tell_overflow(const std::vector<std::string>& keys) {
    std::erase_if(state_.incidents, [](const Incident& one) { return one.key == kOverflowKey; });
    std::string what;
    for (const std::string& key : std::span(keys).first(std::min(keys.size(), kOverflowNamedMax)))
      model::append_item(what, "; ", seen_.at(key).incident.what);
    if (keys.size() > kOverflowNamedMax)
      what += fmt::format("; {} more problems", keys.size() - kOverflowNamedMax);
    causes_[kOverflowKey] = {};
    const Cause& worst = causes_.at(keys.front());
    note(state_.incidents.emplace_back(
        Incident{kOverflowKey, worst.was_critical, what, "skep status", worst.since}));
    for (const std::string& key : keys) causes_.at(key).overflow_notice = state_.last_number;
  }

  IncidentTracker& tracker_;
  std::map<std::string, Cause>& causes_;
  const store::View& view_;
  const model::WallTime now_;
  model::Notifications state_ = view_.cluster()->notifications;
  const uint64_t stored_number_ = state_.last_number;
  const Nanoseconds delay_ = delay_of(state_);
  std::map<std::string, Sighting> seen_;  // by key
  bool awaits_reboot_ = false;
};

Nanoseconds delay_of(const model::Notifications& state) {
  return state.delay == Nanoseconds() ? kDelayDefault : state.delay;
}

void trim_notices(model::Notifications& state) {
  std::erase_if(state.notices, [&](const model::Notice& notice) {
    return notice.number + kNoticesMax <= state.last_number ||
           std::ranges::all_of(state.receivers, [&](const model::Receiver& one) {
             return one.format == model::Receiver::Format::ping || one.delivered >= notice.number;
           });
  });
}

model::Notifications IncidentTracker::look(const store::View& view,
                                           const std::vector<status::Problem>& problems,
                                           model::WallTime now, Nanoseconds passed) {
  return Look(*this, view, now).run(problems, passed);
}

}  // namespace skep::notify
