// What fences add to the core: a planner module, one write, and the status of the shares' only writers.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/feature.hpp"

#include "core/data/fences.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/status/status.hpp"
#include "features/fence/rules/requests.hpp"
#include "features/fence/rules/rows.hpp"

namespace skep::fence {
namespace {

void assess_writer(const store::View& view, const model::Task& task, const model::Node& node,
                   std::vector<status::Problem>& problems) {
  const data::FenceRow fence = data::fence_on(view, node.id, task.id.str());
  const status::Subject subject{"service", task.service.str(), task.service_name};
  const std::string name = node.shown_name();
  if (!node.is_down()) {
    if (fence && !fence->problem.empty())
      problems.push_back(
          {.subject = subject,
           .what = task.service_name + " would wait for a person if " + name + " died",
           .why = fence->problem});
    return;
  }
  if (data::can_release(view, fence) || node.is_shutting_down()) return;
  const std::string command =
      (node.is_drained() ? "skep node rm " : "skep node update --availability drain ") + name;
  problems.push_back({.level = status::Level::critical,
                      .subject = subject,
                      .what = task.service_name +
                              " isn't replaced, because it may still write to " +
                              orchestrator::share_written_alone(view, task) + " on " + name,
                      .why = "once you know that " + name + " is off, run `" + command + "`",
                      .topic = status::kTasksTopic,
                      .command = command});
}

// Empty without such writers.
std::string assess(const store::View& view, model::WallTime,
                   std::vector<status::Problem>& problems) {
  size_t count = 0, armed = 0;
  view.each_task([&](const store::Row<model::Task>& task) {
    if (task->ended() || !orchestrator::may_still_write(view, *task)) return;
    ++count;
    armed += data::is_armed(data::fence_on(view, task->node, task->id.str()));
    assess_writer(view, *task, *view.node(task->node), problems);
  });
  if (count == 0) return "";
  return std::to_string(armed) + " of " + std::to_string(count) +
         " with a single writer can change nodes without a person" +
         (armed < count ? "; see the check survival" : "");
}

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "shares", .make_module = &make_rows, .apply = &apply_request, .assess = &assess};

}  // namespace skep::fence
