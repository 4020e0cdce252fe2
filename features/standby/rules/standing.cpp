// A set has at most one problem: the one that a person should mend first.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/standing.hpp"

#include <fmt/core.h>

#include "core/base/time_text.hpp"
#include "core/base/units.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/automatic.hpp"
#include "features/standby/rules/jobs.hpp"

namespace skep::standby {
namespace {

using State = Standing::State;
using Fault = model::StandbyFailure::Kind;

constexpr std::chrono::seconds kLateness{10};  // that one failed job or a new leader may cause

struct Assessment {
  const store::View& view;
  const Set& set;
  const model::WallTime now;
  const model::Standby& row = set.latest();
  Standing standing{.copy = set.standby()};

  void report(State state, const std::string& what, const std::string& why,
              const std::string& command = "") {
    standing.state = state;
    standing.problem = {.subject = {"volume", set.rows.front()->id.str(), row.set},
                        .what = what,
                        .why = why,
                        .command = command};
  }

  // A node that is down explains the problem. One that is rebooting ends it.
  void blame(model::NodeId id) {
    const store::Row<model::Node> node = view.node(id);
    if (node && node->is_down()) standing.problem->caused_by = id;
    if (!node || (!node->is_shutting_down() && node->status.away_until <= now)) return;
    standing.excuse = standing.problem->what + "; " + node->shown_name() + " is expected back";
    standing.problem.reset();
  }

  void report_loss(State state, std::string what, const std::string& otherwise) {
    const std::string promote = "skep standby promote " + row.set;
    const Result<Job> possible = promotion(view, set, now);
    const store::Row<model::Node> node = view.node(row.node);
    if (standing.copy) {
      what +=
          fmt::format("; its standby copy on {} is from {} UTC", standing.copy->hostname,
                      model::time_text(standing.copy->taken_at).substr(0, 19).replace(10, 1, " "));
      if (node && node->status.down_since)
        what += ", " + age_text(standing.age) + " before that node fell silent";
    }
    const std::string advice = possible ? "`" + promote + "` goes on from that copy"
                                        : "nothing can be promoted: " + possible.error().message;
    report(state, what, otherwise.empty() ? advice : advice + "; or " + otherwise,
           possible ? promote : "");
    if (owner_of(view, row)) standing.problem->level = status::Level::critical;
  }

  void assess_copy() {
    // The loser of a promotion counts as a standby only after its first new copy.
    const model::NodeId loser =
        standing.copy && standing.copy->keep_before != 0 ? standing.copy->node : model::NodeId();
    if (loser) standing.copy.reset();
    const bool is_late = standing.copy && standing.age > row.period + kLateness;
    if (standing.copy && !is_late) return;
    const Result<model::NodeId> target =
        check_restored(view, set).and_then([&] { return choose_target(view, set, now); });
    const std::string why = !target       ? target.error().message
                            : row.failure ? failure_text(view, row)
                                          : "";
    if (is_late) {
      report(State::behind,
             fmt::format("the standby copy of {} on {} is {} behind", row.set,
                         standing.copy->hostname, age_text(standing.age)),
             why.empty()
                 ? "a node has just returned, there is no leader, or it is written faster "
                   "than it can be copied; for the last, use a faster link or a longer period"
                 : why);
      blame(standing.copy->node);
    } else if (why.empty()) {
      standing.state = set.is_checked() ? State::copying : State::checking;
    } else {
      report(State::none, row.set + " has no standby copy", why);
      blame(loser);
    }
  }

  void assess_takeover() {
    const Status usable = check_takeover(view, set, standing.copy->node);
    if (usable) return;
    report(State::unusable, row.set + " can't start on its standby's node", usable.error().message);
    blame(standing.copy->node);
  }

  void assess_move() {
    if (!row.move_to && !view.node(row.node)->is_drained()) return;
    const Status can_move = row.move_to ? check_move(view, set, row.move_to)
                                        : choose_refuge(view, set).map([](auto) {});
    if (!can_move || row.failure) {
      report(standing.state, row.set + " can't leave " + row.hostname,
             can_move ? failure_text(view, row) : can_move.error().message);
    } else {
      standing.state = State::moving;
    }
  }

  // Also amends the problem of a set whose node is down.
  void assess_automatic() {
    const data::FenceRow fence = fence_of(view, set);
    std::string why = why_manual(view, set, now);
    if (why.empty()) why = data::why_unarmed(view, row.node, fence);
    standing.automatic = !why.empty() ? "no" : data::is_armed(fence) ? "armed" : "arming";
    if (standing.state == State::down && standing.problem) {
      if (!data::is_armed(fence))
        why =
            why_manual(view, set, now).empty() ? "it wasn't armed when that node fell silent" : why;
      if (why.empty() && !data::can_release(view, fence)) why = "one of its witnesses is down too";
      standing.problem->why = (why.empty() ? "it is promoted without a person once its wait is over"
                                           : "it needs a person, because " + why) +
                              "; " + standing.problem->why;
    } else if (!why.empty() && !standing.problem && standing.state == State::ok) {
      report(State::ok, row.set + " wouldn't be promoted without a person", why);
      // A node that is away has a problem of its own, or is expected back.
      for (const auto& manager : view.tagged<model::Node>(store::kManagerTag)) {
        if (standing.problem && !fence) blame(manager->id);
      }
    }
  }

  Standing run() {
    const store::Row<model::Node> node = view.node(row.node);
    if (standing.copy) standing.age = age_of(view, set, *standing.copy, now);
    const std::string convert = "skep standby convert " + row.set;
    if (store::is_silent(view, row.node)) {
      const bool may_return = node && !node->has_left();
      report_loss(State::down,
                  "the data of " + row.set + " is on " + row.hostname +
                      (may_return ? ", which is down" : ", which has left"),
                  may_return ? "bring that node back" : "");
      blame(row.node);
    } else if (is_disputed(row)) {
      report(State::disputed,
             row.set + " may run on old data, as after a restore of the cluster's state",
             failure_text(view, row) + "; to use that data, run `skep standby promote " + row.set +
                 "`; to keep the present data, remove the label skep.standby, and add it again");
      standing.problem->level = status::Level::critical;
    } else if (row.failure.kind == Fault::replaced) {
      report_loss(State::replaced, row.set + " has lost its data on " + row.hostname,
                  owner_of(view, row)
                      ? "accept the loss: remove the label skep.standby, and add it again"
                      : "remove the volume, which makes the copy a spare");
    } else if (row.failure.kind == Fault::unconverted && !set.is_checked()) {
      report(State::unconverted, row.set + " has no standby copy",
             row.failure.text + "; `" + convert + "` mends that, and stops the service meanwhile",
             convert);
    } else {
      assess_copy();
      if (!standing.problem) assess_move();
      if (!standing.problem && standing.state == State::ok) assess_takeover();
    }
    if (is_automatic(view, set)) assess_automatic();
    if (!row.promoted_at.empty() && !row.promotion_note.empty() &&
        now - row.promoted_at.back() < kPromotionShownFor)
      standing.promotion =
          row.promotion_note + "; `skep standby dismiss " + row.set + "` removes this notice";
    return standing;
  }
};

}  // namespace

Standing standing_of(const store::View& view, const Set& set, model::WallTime now) {
  return Assessment{view, set, now}.run();
}

model::Nanoseconds age_of(const store::View& view, const Set& set, const model::StandbyCopy& copy,
                          model::WallTime now) {
  const store::Row<model::Node> node = view.node(set.latest().node);
  const data::FenceRow fence = fence_of(view, set);
  const model::WallTime until = node && node->status.down_since ? node->status.down_since : now;
  return std::max<model::Nanoseconds>(
      std::max(until, fence ? fence->heard_at : until) - copy.taken_at, {});
}

std::string failure_text(const store::View& view, const model::Standby& row) {
  const store::Row<model::Node> node = view.node(row.failure.node);
  return (node ? "on " + node->shown_name() + ": " : "") + row.failure.text;
}

std::string age_text(model::Nanoseconds age) {
  return model::format_duration(std::chrono::ceil<std::chrono::seconds>(age));
}

}  // namespace skep::standby
