// Epochs order everything that concerns one id. Between different ids they mean nothing.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/marks.hpp"

#include <fmt/core.h>

#include <algorithm>

namespace skep::data {
namespace {

constexpr size_t kFormerIdsMax = 8;

bool has_id(const Mark& mark, model::DataId id) {
  return mark.id == id || std::ranges::count(mark.former, id) > 0;
}

bool may_be(const Mark& mark, model::DataId id) {
  return !mark.id || has_id(mark, id);
}

// The mark of the same files under another id, or under none.
Mark with_id(Mark mark, model::DataId id) {
  if (mark.id == id) return mark;
  std::erase(mark.former, id);
  if (mark.id) mark.former.push_back(mark.id);
  if (mark.former.size() > kFormerIdsMax) mark.former.erase(mark.former.begin());
  mark.id = id;
  mark.epoch = 0;
  return mark;
}

Mark live_for(const Mark& found, const model::DataUse* use) {
  Mark mark = with_id(found, use != nullptr ? use->id : model::DataId());
  mark.state = Mark::State::live;
  if (use != nullptr) mark.epoch = std::max(mark.epoch, use->epoch);
  return mark;
}

// Whether the managers have made this held or spare copy the main one since it was marked.
bool is_main_by_now(const Mark& found, const Mounter& mounter) {
  if (!found.id) return mounter.is_expected;
  const model::DataUse* use = mounter.use;
  return use != nullptr && use->has_files && use->id == found.id && use->epoch > found.epoch;
}

Status check_current(const std::string& name, const Mark& found, const Order& order) {
  if (found.id != order.id || found.epoch <= order.epoch) return {};
  return fail(ErrorKind::conflict, "volume " + name + " has had a newer order");
}

tl::unexpected<Error> is_other_data(const std::string& name) {
  return fail(
      ErrorKind::conflict,
      "volume " + name + " has other data there than the managers know, and stays as it is");
}

std::string accept_command(const std::string& name, const std::string& hostname) {
  return fmt::format("skep --node {} volume create {}", hostname, name);
}

}  // namespace

Status check_not_held(const std::string& name, const std::string& hostname, const Mark& found) {
  if (found.state != Mark::State::held) return {};
  return fail(ErrorKind::busy, "volume " + name + " is being moved; if no move is running, " +
                                   "use it as it is with `" + accept_command(name, hostname) +
                                   "` on a manager");
}

Result<Admission> admit(const std::string& name, const std::string& hostname, const Mark* found,
                        const Mounter& mounter) {
  const model::DataUse* use = mounter.use;
  if (found == nullptr) return Admission{.mark = live_for({}, use)};
  if (found->state == Mark::State::live) {
    if (!mounter.is_task) return Admission{.mark = *found};
    if (use == nullptr || !use->has_files || may_be(*found, use->id))
      return Admission{.mark = live_for(*found, use)};
    return fail(
        ErrorKind::unavailable,
        fmt::format("waiting for volume {0}, because {1} has other data under that name; to "
                    "start from a backup: skep volume restore --stop --replace --node {1} "
                    "{0} FILE; to start with the files that are there: {2}",
                    name, hostname, accept_command(name, hostname)));
  }
  if (is_main_by_now(*found, mounter)) return Admission{.mark = live_for(*found, use)};
  if (use != nullptr && use->replaces && may_be(*found, use->replaces))
    return Admission{.discards = true, .mark = live_for({}, use)};
  SKEP_TRY(check_not_held(name, hostname, *found));
  return fail(ErrorKind::conflict,
              "volume " + name +
                  " is a spare copy that a move has left here, with old data: bring the volume "
                  "back with `skep volume move` (--no-copy if its node is lost), or remove this "
                  "copy to start empty");
}

Result<Mark> obey(const std::string& name, const Mark& found, const Order& order) {
  SKEP_TRY(check_current(name, found, order));
  if (!may_be(found, order.id) && !(order.adopts && found.state == Mark::State::live))
    return is_other_data(name);
  // Only a copy that this data's move has held may be declared a spare, and so be given up.
  if (order.state == Mark::State::spare &&
      (found.id != order.id || found.state == Mark::State::live))
    return fail(ErrorKind::conflict, "volume " + name + " has been used there since the move");
  Mark mark = with_id(found, order.id);
  mark.epoch = order.epoch;
  mark.state = order.state;
  return mark;
}

Result<bool> may_overwrite(const std::string& name, const Mark& found, const Order& order) {
  SKEP_TRY(check_current(name, found, order));
  return found.state == Mark::State::spare ||
         (found.state == Mark::State::held && found.id == order.id && found.epoch < order.epoch);
}

Status check_removal(const std::string& name, const Mark& found, const Order& order) {
  if (!may_be(found, order.id)) return is_other_data(name);
  SKEP_TRY(check_current(name, found, order));
  // Files without this very mark may have come after the order, which is then a late one.
  if (order.state == Mark::State::live)
    return found.id == order.id && found.epoch == order.epoch ? Status() : is_other_data(name);
  if (found.state != Mark::State::live) return {};
  if (order.is_removed && found.id == order.id) return {};  // as after a redirect
  return fail(ErrorKind::conflict, "volume " + name + " is no longer a spare copy there");
}

Mark accepted(Mark mark) {
  mark.state = Mark::State::live;
  return with_id(std::move(mark), {});
}

}  // namespace skep::data
