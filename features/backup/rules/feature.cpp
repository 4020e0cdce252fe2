// What backups add to the core: two labels, one write, and a check of the status.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/feature.hpp"

#include <fmt/core.h>

#include "core/status/status.hpp"
#include "core/store/volumes.hpp"
#include "features/backup/rules/state.hpp"

namespace skep::backup {
namespace {

// "data", or "data and 2 more".
std::string first_of(const std::vector<std::string>& names) {
  return names[0] + (names.size() > 1 ? fmt::format(" and {} more", names.size() - 1) : "");
}

std::string advice_on_uncovered(const store::View& view) {
  if (view.cluster()->backups.location.empty())
    return "the label skep.backup has no effect until you run `skep backup init`";
  if (!saves_unasked(view))
    return "backups get all local data once the upgrade is finished; `skep backup volumes` says "
           "how "
           "much that is";
  return "`skep backup volumes` lists the data; give its service the label skep.backup=pause, or "
         "skep.backup=off if it needs no backup";
}

// This is no problem, or a cluster would have one from its first volume on.
std::string summary_while_off(const std::vector<Holding>& all) {
  std::set<std::string> names;
  for (const Holding& one : all) {
    if (one.item.method != Method::off && !one.is_lost) names.insert(one.item.name);
  }
  return (names.empty() ? "off"
                        : "off, so nothing saves " + first_of({names.begin(), names.end()})) +
         "; `skep backup init` turns them on";
}

// A whole restore brings the schedule, but no repository, because a drill must not write into the real one.
bool awaits_repository(const model::Backups& state) {
  return state.location.empty() && !state.schedule.empty();
}

// Empty if backups are off and there are no volumes.
std::string assess_backups(const store::View& view, model::WallTime now,
                           std::vector<status::Problem>& problems) {
  if (!view.cluster()) return "";
  const model::Backups& state = view.cluster()->backups;
  const auto warn = [&](std::string_view topic, const std::string& what, const std::string& why) {
    problems.push_back({.what = what, .why = why, .topic = topic});
  };
  view.each<model::Operation>([&](const store::Row<model::Operation>& lease) {
    if (lease->lasting)
      warn("restore", "a restore is unfinished",
           has_running_restore(view, *lease) ? "it is still running"
                                             : unfinished_restore_advice(lease->purpose));
  });
  const std::vector<Holding> all = holdings(view);
  if (const std::vector<std::string> names = uncovered(view, all); !names.empty())
    warn("coverage", "no backup covers " + first_of(names), advice_on_uncovered(view));
  if (awaits_repository(state))
    warn("runs", "this restored cluster makes no backups",
         "run `skep backup init REPOSITORY`, or `skep backup off` if this is a drill");
  if (state.location.empty()) return all.empty() && problems.empty() ? "" : summary_while_off(all);
  const KnownCopies copies(state);
  std::vector<std::string> lost, slow;
  for (const Holding& one : all) {
    if (!one.item.is_saved()) continue;
    if (one.is_lost && (!one.is_unasked || is_used(view, one.item) || copies.of(one.item).time))
      lost.push_back(one.item.name + "@" + one.item.hostname);
    if (one.item.method > Method::live && copies.of(one.item).lacked_room)
      slow.push_back(one.item.title());
  }
  if (!lost.empty()) {
    warn("loss", "the data of " + first_of(lost) + " is lost",
         "backups keep its last copy until you restore it, or run `skep volume forget " + lost[0] +
             "`");
  }
  if (!slow.empty()) {
    warn(
        "pause", "a backup pauses the users of " + first_of(slow) + " for the whole upload",
        "the node has no room for a staging copy; free some space there, or use skep.backup=exec:");
  }
  if (const std::string why = last_failure(state); !why.empty())
    warn("runs", "the last backup failed", why);
  if (const std::string why = why_overdue(state, now); !why.empty())
    warn("runs", "a backup is overdue", why);
  if (!state.succeeded_at && !state.running_on)
    return "there is no full backup yet; `skep backup run` makes one now";
  return (state.succeeded_at ? "the last complete one is from " + second_text(state.succeeded_at)
                             : "there is no full backup yet") +
         (state.running_on ? "; one is running" : "") +
         (state.progress.empty() ? "" : " (" + state.progress + ")");
}

// A standby copy is newer than any backup, so its feature speaks for such data.
std::string way_to_data(const store::View& view, const model::Data& data) {
  const auto is_standby = [](const model::DataCopy& copy) {
    return copy.state == model::DataCopy::State::standby;
  };
  const Item item{.name = data.name, .node = data.node, .data = data.id};
  if (!store::is_silent(view, data.node) || std::ranges::any_of(data.copies, is_standby) ||
      !KnownCopies(view.cluster()->backups).of(item).time)
    return "";
  return "to start from its backup: skep backup restore --volume " + data.name +
         " --substitute LOST_NODE=NODE";
}

constexpr model::FeatureLabel kLabels[] = {
    {.name = kBackupLabel,
     .needs = model::Role::deploy,
     .validate_value = [](const std::string& value) -> Status {
       SKEP_TRY(parse_choice(value));
       return {};
     },
     .guards_data = [](const std::string& value) { return value != "off"; }},
    {.name = kExcludeLabel, .needs = model::Role::deploy, .validate_value = &validate_exclusions},
};

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "backups",
    .labels = kLabels,
    .way_to_data = &way_to_data,
    .apply = &apply_request,
    .assess = &assess_backups,
};

}  // namespace skep::backup
