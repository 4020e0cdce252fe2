// A volume is an order's if its mark or one of its snapshots has the row's id. The snapshots outlast a
// loss of the node's database.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/orders.hpp"

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"

namespace skep::standby {
namespace {

using Kind = Order::Kind;
using Role = model::VolumeMark::Role;
using Fault = model::StandbyFailure::Kind;

constexpr std::string_view kSnapshotPrefix = "standby-";

// One volume of an order.
struct Subject {
  const Order& order;
  const Order::Volume& wanted;
  const Found& found;

  // The epochs of its snapshots.
  std::set<uint64_t> epochs() const {
    const std::string prefix = std::string(kSnapshotPrefix) + wanted.standby + "-";
    std::set<uint64_t> all;
    for (const std::string& name : found.snapshots) {
      const auto epoch = name.starts_with(prefix)
                             ? model::parse_number<uint64_t>(name.substr(prefix.size()))
                             : std::nullopt;
      if (epoch) all.insert(*epoch);
    }
    return all;
  }
  bool is_marked() const { return found.mark.standby == wanted.standby; }
  bool is_sealed() const {
    return found.mark.role == Role::sealed || found.mark.role == Role::leaving;
  }
  bool is_ours() const { return is_marked() || (found.mark.standby.empty() && !epochs().empty()); }
  // Whether nothing of what has its name needs to be kept.
  bool starts_anew() const { return found.exists && (!found.has_files || found.is_upload); }
  // Whether it has been the live volume after all that the rows know, as when they are from an older state.
  bool has_taken_over() const {
    return is_marked() && found.has_files && found.mark.role == Role::live &&
           found.mark.epoch >= wanted.keep_before && !wanted.keeps.empty() &&
           found.mark.epoch > std::ranges::max(wanted.keeps);
  }
  std::string snapshot(uint64_t epoch) const { return snapshot_name(wanted.standby, epoch); }

  model::StandbyFailure refusal() const {
    const auto refuse = [&](Fault kind, const std::string& text) {
      return model::StandbyFailure{kind, {}, "volume " + wanted.name + " " + text};
    };
    const bool follows_prepare = order.kind == Kind::activate && found.mark.role == Role::copy;
    if ((is_marked() || order.kind == Kind::check) &&
        order.epoch < found.mark.epoch + (follows_prepare ? 0 : 1))
      return refuse(Fault::other, "has had a newer order");
    if (order.kind <= Kind::release) {
      if (!found.exists || !found.has_files) return refuse(Fault::replaced, "is gone");
      if (found.mark.role == Role::copy || (order.kind != Kind::check && !is_ours()))
        return refuse(Fault::replaced, "isn't the one that was copied");
      if (!found.can_send)
        return refuse(Fault::unconverted, "has a driver that can't send snapshots");
    } else if (!is_ours()) {
      if (order.kind == Kind::drop) return {};
      if (found.exists && wanted.needs == 0 && !found.is_upload)
        return refuse(Fault::other,
                      "exists there with other data; remove it if you don't need that");
    }
    if (has_taken_over() && (order.kind == Kind::prepare || order.kind == Kind::verify_copy))
      return refuse(Fault::replaced, "has been in use there since its last copy");
    if (order.precedes_switch && !found.standalone_user.empty())
      return refuse(Fault::other,
                    "is in use by the container " + found.standalone_user + "; stop that");
    if (needs_unmounted(order.kind) && found.is_mounted)
      return refuse(Fault::other, "is still mounted by a container");
    if (wanted.needs != 0 &&
        !(is_ours() && (order.kind == Kind::activate || epochs().contains(wanted.needs))))
      return refuse(Fault::lacks_base, "lacks the last snapshot");
    return {};
  }

  void mark(Role role, std::vector<Step>& steps) const {
    steps.push_back({.kind = found.exists && !starts_anew() ? Step::Kind::mark : Step::Kind::create,
                     .volume = wanted.name,
                     .mark = {wanted.standby, order.epoch, role}});
  }

  void prune(const std::vector<uint64_t>& keeps, std::vector<Step>& steps) const {
    for (const std::string& name : found.snapshots) {
      const auto is_it = [&](uint64_t epoch) { return name == snapshot(epoch); };
      if (name.starts_with(kSnapshotPrefix) && std::ranges::none_of(keeps, is_it))
        steps.push_back({Step::Kind::remove_snapshot, wanted.name, name});
    }
  }

  // Copies into spare volumes whatever the live volume may lack.
  void set_aside(model::WallTime now, std::vector<Step>& steps) const {
    constexpr size_t kNameBytesMax = 90;
    const std::string time = model::time_text(now).substr(0, 19);
    const std::string name = wanted.name.substr(0, kNameBytesMax) +
                             (wanted.name.size() > kNameBytesMax ? wanted.standby.substr(17) : "") +
                             ".spare-" + model::replace_all(time, ":", "");
    // The rows forget a node that leaves, and with it the switch that has sealed its volume.
    const bool is_forgotten = is_sealed() && order.kind == Kind::prepare && wanted.needs == 0 &&
                              std::ranges::count(wanted.keeps, found.mark.epoch) == 0;
    const bool is_kept = !is_marked() || is_forgotten || found.mark.epoch < wanted.keep_before;
    if (found.mark.role == Role::live || (is_sealed() && is_kept)) {
      const std::string prefix = std::string(kSnapshotPrefix) + "spare-",
                        present = prefix + std::to_string(order.epoch);
      // A failed clone leaves its snapshot behind. The volume has those files still, or newer ones.
      for (const std::string& left : found.snapshots) {
        if (left.starts_with(prefix))
          steps.push_back({Step::Kind::remove_snapshot, wanted.name, left});
      }
      steps.push_back({Step::Kind::take, wanted.name, present});
      steps.push_back({Step::Kind::clone, wanted.name, present, name});
      steps.push_back({Step::Kind::remove_snapshot, wanted.name, present});
    }
    if (is_kept && (!is_marked() || found.mark.role == Role::copy) && !epochs().empty())
      steps.push_back({Step::Kind::clone, wanted.name, snapshot(*epochs().rbegin()),
                       name + (is_marked() ? "" : "-copy")});
  }
};

// The epochs of the snapshots that all volumes have.
std::set<uint64_t> whole_snapshots(const std::vector<Subject>& all) {
  std::set<uint64_t> common = all.front().epochs();
  for (const Subject& one : all)
    std::erase_if(common, [own = one.epochs()](uint64_t epoch) { return !own.contains(epoch); });
  return common;
}

// The snapshot that the order names. After a restore of an older state of the cluster, the node may have
// only newer ones; then it is the newest whole one. Returns 0 if no snapshot fits.
uint64_t snapshot_to_activate(const std::vector<Subject>& all) {
  const std::set<uint64_t> whole = whole_snapshots(all);
  const uint64_t named = all.front().wanted.needs;
  return whole.contains(named)                      ? named
         : whole.empty() || *whole.rbegin() < named ? 0
                                                    : *whole.rbegin();
}

// For the same reason, a copy that has none of the snapshots that the rows list keeps its newest.
std::vector<uint64_t> snapshots_to_keep(const Subject& one, const std::vector<Subject>& all) {
  const std::set<uint64_t> own = one.epochs(), whole = whole_snapshots(all);
  std::vector<uint64_t> keeps = one.wanted.keeps;
  if (one.order.kind == Kind::prepare && !own.empty() &&
      std::ranges::find_first_of(keeps, own) == keeps.end())
    keeps.push_back(*(whole.empty() ? own : whole).rbegin());
  return keeps;
}

}  // namespace

std::string snapshot_name(const std::string& standby, uint64_t epoch) {
  return std::string(kSnapshotPrefix) + standby + "-" + std::to_string(epoch);
}

tl::expected<std::vector<Step>, model::StandbyFailure> steps_for(const Order& order,
                                                                 const std::vector<Found>& found,
                                                                 model::WallTime now) {
  std::vector<Subject> all;
  for (size_t at = 0; at < order.volumes.size(); ++at) {
    all.push_back({order, order.volumes[at], found[at]});
    if (const model::StandbyFailure refusal = all.back().refusal()) return tl::unexpected(refusal);
  }
  std::vector<Step> steps;
  if (order.kind == Kind::activate && std::ranges::all_of(all, &Subject::has_taken_over)) {
    for (const Subject& one : all)
      one.mark(Role::live, steps);  // its files are newer than any snapshot
    return steps;
  }
  const uint64_t active = order.kind == Kind::activate ? snapshot_to_activate(all) : 0;
  if (order.kind == Kind::activate && active == 0)
    return tl::unexpected(
        model::StandbyFailure{Fault::lacks_base, {}, "the copy lacks its snapshot"});
  for (const Subject& one : all) {
    const std::string& name = one.wanted.name;
    if (order.kind == Kind::verify && one.found.mark.role == Role::leaving)
      one.mark(Role::live, steps);  // its switch has failed
    if (only_reads(order.kind) || (!one.is_ours() && order.kind == Kind::drop)) continue;
    if (one.starts_anew()) steps.push_back({Step::Kind::discard, name});
    if (one.starts_anew() && order.kind == Kind::drop) continue;
    if (order.kind >= Kind::prepare && one.found.exists && !one.starts_anew())
      one.set_aside(now, steps);
    one.mark(order.kind >= Kind::prepare ? Role::copy
             : order.kind == Kind::seal  ? Role::leaving
                                         : Role::live,
             steps);
    if (order.kind == Kind::drop) {
      steps.push_back({Step::Kind::discard, name});
    } else if (order.kind == Kind::activate) {
      steps.push_back({Step::Kind::revert, name, one.snapshot(active)});
      one.mark(Role::sealed, steps);
    } else if (!one.starts_anew()) {
      one.prune(snapshots_to_keep(one, all), steps);
    }
    if (order.kind == Kind::release) steps.push_back({Step::Kind::mark, name});
  }
  for (const Subject& one : all) {
    if (order.kind == Kind::take || order.kind == Kind::seal)
      steps.push_back({Step::Kind::take, one.wanted.name, one.snapshot(order.epoch)});
  }
  return steps;
}

bool may_transfer(const Transfer& transfer, const model::VolumeMark& mark, End end) {
  return mark.standby == transfer.standby && mark.epoch == transfer.epoch &&
         (mark.role == Role::copy) == (end == End::receiver);
}

}  // namespace skep::standby
