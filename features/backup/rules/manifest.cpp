// Turns the outcomes of a run into a manifest, moment by moment.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/manifest.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/data/adopt.hpp"
#include "core/rules/mounts.hpp"

namespace skep::backup {
namespace {

// The copy of the step's item in `previous`. Data that a restore has brought to another node has a new
// id, and takes over the copy of what its replicas had.
const Entry* previous_entry(const Manifest& previous, const Step& step) {
  const Item& item = step.item;
  const Entry* replaced = nullptr;
  for (const Entry& one : previous.entries) {
    if (one.item.name != item.name) continue;
    const bool has_ids = one.item.data && item.data;
    if (has_ids ? one.item.data == item.data : one.item.key() == item.key()) return &one;
    const bool has_same_replica =
        std::ranges::find_first_of(one.item.holders, item.holders) != one.item.holders.end();
    if ((has_same_replica && (step.is_filled || !has_ids)) ||
        (item.kind == Item::Kind::shared && one.item.kind == item.kind))
      replaced = &one;
  }
  return replaced;
}

// Returns the step's new copy, or nullopt if there is nothing to save, or why it has failed.
Result<std::optional<Copy>> judge(const Step& step, const Outcomes& outcomes, const Entry* before) {
  const bool leaves_nothing = step.is_leftover && !before;
  if (!step.loss.empty() && !leaves_nothing && step.obstacle.empty())
    return fail(ErrorKind::not_found, step.loss);
  if (!step.loss.empty() && leaves_nothing && !step.reader) return std::nullopt;
  const auto found = outcomes.find(step.item.key());
  if (found == outcomes.end())
    return fail(ErrorKind::unavailable, step.obstacle.empty() ? "it wasn't read" : step.obstacle);
  const Outcome& outcome = found->second;
  const Item& item = step.item;
  switch (outcome.kind) {
    case Outcome::Kind::failed:
      return fail(ErrorKind::unavailable, outcome.why);
    case Outcome::Kind::no_data:
      if (!before) return std::nullopt;
      [[fallthrough]];
    case Outcome::Kind::absent:
      if (step.may_be_absent || leaves_nothing) return std::nullopt;
      return fail(ErrorKind::not_found,
                  fmt::format("its node no longer has it; restore it, or give it up with `skep "
                              "volume forget {}`",
                              item.name + (item.hostname.empty() ? "" : "@" + item.hostname)));
    case Outcome::Kind::saved:
      break;
  }
  Copy copy = outcome.copy;
  if (!copy.dumped_at && step.has_old_dump && before) copy.dumped_at = before->copy.dumped_at;
  if (step.needs_dump && !copy.dumped_at) {
    return fail(ErrorKind::precondition,
                "its command has never run, and its service has no task; start one, or label it "
                "skep.backup=pause");
  }
  return copy;
}

void add_moment(const Moment& moment, const Outcomes& outcomes, const Manifest& previous,
                Manifest& manifest) {
  // New files of a database don't fit its old log, so a moment's old copies stay together. But what no
  // label asks for may fail every night, and mustn't hold back what one does.
  bool any_failed = false, asked_failed = false;
  for (const Step& step : moment.steps) {
    const Entry* before = previous_entry(previous, step);
    if (!before || judge(step, outcomes, before)) continue;
    any_failed = true;
    asked_failed |= !step.is_unasked;
  }
  for (const Step& step : moment.steps) {
    const bool stays_old = step.is_unasked ? any_failed : asked_failed;
    const Entry* before = previous_entry(previous, step);
    const Result<std::optional<Copy>> copy = judge(step, outcomes, before);
    if (!copy) manifest.failures.push_back({step.item.title(), copy.error().message});
    if (before && (stays_old || !copy)) {
      if (copy && *copy)
        manifest.failures.push_back({step.item.title(), "it belongs with a volume that failed"});
      manifest.entries.push_back({step.item, before->copy});
    } else if (copy && *copy) {
      manifest.entries.push_back({step.item, **copy});
      if (step.needs_dump)
        manifest.failures.push_back({"the dump in " + step.item.title(), kOldDumpAdvice});
      if (step.has_old_dump && step.commands.empty() && (*copy)->dumped_at) {
        manifest.notes.push_back(fmt::format("no task has {}, so its dump is from {}",
                                             step.item.title(), second_text((*copy)->dumped_at)));
      }
    }
  }
}

}  // namespace

bool needs_previous(const SavePlan& plan, const Outcomes& outcomes) {
  const auto is_unusual = [&](const Step& step) {
    const auto found = outcomes.find(step.item.key());
    return step.has_old_dump || !step.loss.empty() || found == outcomes.end() ||
           found->second.kind != Outcome::Kind::saved;
  };
  return std::ranges::any_of(
      plan.moments, [&](const Moment& one) { return std::ranges::any_of(one.steps, is_unusual); });
}

Manifest make_manifest(const SavePlan& plan, const Outcomes& outcomes, const Manifest& previous) {
  Manifest manifest{.version = kManifestVersion};
  for (const Moment& moment : plan.moments) add_moment(moment, outcomes, previous, manifest);
  return manifest;
}

bool is_missed(const Step& step, const Manifest& manifest) {
  return !step.is_leftover || previous_entry(manifest, step) != nullptr;
}

Status validate(const Manifest& manifest) {
  if (manifest.version > kManifestVersion)
    return fail(ErrorKind::precondition, "it needs a newer version of skep");
  const auto is_whole = [](const Entry& one) {
    return model::validate_data_name(one.item.name) && !one.copy.snapshot.empty() &&
           model::is_alphanumeric(one.copy.snapshot) && one.copy.file.starts_with('/') &&
           (one.item.kind == Item::Kind::local) == static_cast<bool>(one.item.node);
  };
  if (manifest.version >= kFirstManifestVersion && std::ranges::all_of(manifest.entries, is_whole))
    return {};
  return fail(ErrorKind::invalid, "its manifest is damaged");
}

void complete_first_manifest(Manifest& manifest, const store::View& saved) {
  if (manifest.version != kFirstManifestVersion) return;
  std::multimap<std::string, Item> known;
  for (const Holding& one : holdings(saved)) known.emplace(one.item.name, one.item);
  for (Entry& entry : manifest.entries) {
    Item& item = entry.item;
    const auto [first, end] = known.equal_range(item.name);
    // That version took every volume with a device for a share. Such an entry has only a host name.
    const auto same = std::find_if(first, end, [&](const auto& one) {
      const Item& other = one.second;
      return other.kind != Item::Kind::local ||
             (item.node ? other.node == item.node
                        : data::is_on_host({.hostname = other.hostname}, item.hostname));
    });
    if (same == end) continue;
    Item whole = same->second;
    whole.method = item.method;
    whole.labels.merge(item.labels);
    item = std::move(whole);
  }
}

void note_settings(model::VolumeDriverConfig driver, const model::Labels& labels, Copy& copy) {
  constexpr size_t kVolumeLabelsBytesMax = 16 << 10;
  copy.size_option = model::label_value(driver.options, "size").substr(0, 32);
  driver.options.erase("size");
  copy.has_settings = !model::is_plain_volume(driver);
  size_t bytes = 0;
  for (const auto& [name, value] : labels) {
    const bool is_kept = !name.starts_with("skep.") || name.starts_with("skep.stack.");
    if (is_kept && (bytes += name.size() + value.size()) <= kVolumeLabelsBytesMax)
      copy.volume_labels[name] = value;
  }
}

}  // namespace skep::backup
