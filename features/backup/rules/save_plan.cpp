// Makes a step of each item, and joins the steps of each replica into a moment.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/save_plan.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/data/owners.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/features.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/store/volumes.hpp"

namespace skep::backup {
namespace {

using Tasks = std::vector<store::Row<model::Task>>;

bool is_running(const store::View& view, const model::Task& task) {
  return task.status.state == model::TaskState::running && !store::is_silent(view, task.node);
}

class SavePlanner {
 public:
  explicit SavePlanner(const store::View& view) : view_(view) {
    view.each_task([&](const store::Row<model::Task>& task) {
      if (task->ended() || !task->node) return;
      for (const model::TaskVolume& one : task->volumes) users_[{one.name, {}}].push_back(task);
      for (const model::Data& row : data::declared_by(view, *task, *view.spec_of(*task)))
        users_[{row.name, task->node}].push_back(task);
    });
    view.each<model::Operation>([&](const store::Row<model::Operation>& lease) {
      if (lease->lasting) restoring_.insert(lease->volumes.begin(), lease->volumes.end());
    });
  }

  void add(const Holding& holding) {
    const Item& item = holding.item;
    Tasks tasks;
    for (const model::NodeId node :
         item.kind == Item::Kind::cluster ? std::vector<model::NodeId>(1) : holding.nodes)
      std::ranges::copy(users_[{item.name, node}], std::back_inserter(tasks));
    if (item.node && !item.folder().empty()) tasks = users_of_folder(item);
    Step step{.item = item,
              .reader = item.node,
              .may_be_absent = !holding.is_confirmed,
              .is_filled = holding.is_filled,
              .epoch = holding.epoch,
              .outer_bind = outer_bind(view_, item.folder()),
              .is_unasked = holding.is_unasked,
              .is_leftover = holding.is_unasked && !is_used(view_, item),
              .loss = holding.is_lost ? loss_of(item) : ""};
    if (!data::is_in_cluster(view_.node(item.node)) && holding.is_lost) step.reader = {};
    if (item.kind == Item::Kind::shared) choose_reader(holding, tasks, step);
    for (const model::ServiceMount& mount : item.mounts) add_commands(mount, tasks, step);
    std::string why = obstacle(holding);
    // A task may have written to a leftover since its loss, so a node that is still there is asked.
    if (why.empty() && !(step.is_leftover && step.reader)) why = step.loss;
    if (why.empty() && item.method == Method::stop) why = reason_not_to_stop(tasks);
    if (!why.empty()) {
      step.obstacle = why;
      step.may_clear = false;
    }
    // Only the tasks on the node that reads the item are paused.
    const model::NodeId node = step.reader || tasks.empty() ? step.reader : tasks.front()->node;
    Moment moment{{std::move(step)}};
    std::set<std::string> replicas;
    if (item.method != Method::live) {
      for (const Holder& one : item.holders)
        replicas.insert(fmt::format("{} {} {}", one.service, one.slot, node.str()));
      for (const model::ServiceMount& mount : item.mounts) {
        if (is_global_here(mount))
          replicas.insert(fmt::format("{} 0 {}", mount.service, node.str()));
      }
      for (const store::Row<model::Task>& task : tasks) {
        if (task->node != node) continue;
        replicas.insert(fmt::format("{} {} {}", task->service_name, task->slot.number, node.str()));
        moment.services.push_back(task->service_name);
      }
    }
    join(std::move(moment), replicas);
  }

  std::vector<Moment> moments() && {
    std::erase_if(moments_, [](const Moment& one) { return one.steps.empty(); });
    for (Moment& one : moments_) {
      std::ranges::sort(one.services);
      one.services.erase(std::unique(one.services.begin(), one.services.end()), one.services.end());
    }
    std::ranges::stable_partition(moments_, [](const Moment& one) {
      return !std::ranges::all_of(one.steps, &Step::is_unasked);
    });
    return std::move(moments_);
  }

 private:
  store::Row<model::ServiceSpec> spec_of(const model::ServiceMount& mount) const {
    return data::is_still_mounted(view_, mount)
               ? view_.spec_of(*view_.service_by_name(mount.service))
               : nullptr;
  }

  // Also those that only read it, or that bind something inside it.
  Tasks users_of_folder(const Item& item) const {
    Tasks tasks;
    view_.each_task_of_node(item.node, [&](const store::Row<model::Task>& task) {
      if (!task->ended() && data::mounts_volume(view_, *task, item.name)) tasks.push_back(task);
    });
    return tasks;
  }

  bool is_global_here(const model::ServiceMount& mount) const {
    const store::Row<model::ServiceSpec> spec = spec_of(mount);
    return spec && model::is_global(spec->mode);
  }

  std::string obstacle(const Holding& holding) const {
    const Item& item = holding.item;
    if (restoring_.contains(item.name)) return "its restore is unfinished; see `skep status`";
    if (holding.is_unasked && model::is_in_folder(repository_on(view_, item.node), item.folder()))
      return "it contains the repository; move that, or leave it out with skep.backup.exclude";
    const store::Row<model::Node> node = view_.node(item.node);
    return data::is_in_cluster(node) && node->is_down() ? "its node is down" : "";
  }

  std::string loss_of(const Item& item) const {
    const store::Row<model::Node> node = view_.node(item.node);
    const std::string forget =
        fmt::format("or give it up with `skep volume forget {}@{}`", item.name, item.hostname);
    if (node && !node->has_left()) return "its node has lost it; restore it, " + forget;
    return "its node has left the cluster; restore it with --substitute, " + forget;
  }

  // A stop ends a task, so another must be able to take its place without harm.
  std::string reason_not_to_stop(const Tasks& tasks) const {
    for (const store::Row<model::Task>& task : tasks) {
      if (!task->wanted() || !view_.node(task->node)) continue;
      if (data::mounts_any_volume(view_, *task, {restoring_.begin(), restoring_.end()}))
        return "service " + task->service_name +
               " couldn't start again after a stop, because a restore is unfinished; see `skep "
               "status`";
      if (model::is_job(view_.spec_of(*task)->mode))
        return "job " + task->service_name +
               " is running, and a stop would repeat it; try again later, or use skep.backup=pause";
      if (view_.spec_of(*task)->labels.contains(std::string(model::kAttendedLabel)))
        return "the one-off command " + task->service_name +
               " is running, and a stop would cut it short; try again later, or use "
               "skep.backup=pause";
    }
    return "";
  }

  // A share is read where a task runs with it. Otherwise it is read on a node that has had it, or
  // that may run its service and so could get its options anyway.
  void choose_reader(const Holding& holding, const Tasks& tasks, Step& step) const {
    for (const store::Row<model::Task>& task : tasks) {
      if (!is_running(view_, *task)) continue;
      step.reader = task->node;
      return;
    }
    const std::optional<model::VolumeDriverConfig>& driver = step.item.driver;
    // A plugin might create new storage, whose empty copy would then displace the good ones.
    step.is_mounted_anew = driver && driver->options.contains("device") &&
                           model::volume_driver_name(driver->name) == model::kLocalVolumeDriver;
    std::optional<std::tuple<bool, bool, model::NodeAvailability>> best;
    view_.each_node([&](const store::Row<model::Node>& node) {
      const bool has_row = std::ranges::count(holding.nodes, node->id) > 0;
      const auto may_run = [&](const model::ServiceMount& mount) {
        const store::Row<model::ServiceSpec> spec = spec_of(mount);
        return spec && model::satisfies_constraints(*node, spec->task);
      };
      if (!node->is_ready() ||
          !(has_row || (step.is_mounted_anew &&
                        (node->manager || std::ranges::any_of(step.item.mounts, may_run)))))
        return;
      const bool is_suited = has_row || std::ranges::any_of(step.item.mounts, may_run);
      const std::tuple rank(!is_suited, !node->manager, node->spec.availability);
      if (best && *best <= rank) return;
      best = rank;
      step.reader = node->id;
    });
    if (!step.reader && holding.is_confirmed) {
      step.obstacle =
          "no ready node has it; run `skep volume create` on one, or label it skep.backup=off";
    }
  }

  // Whether the service should have a task on the item now, in which its command could run.
  bool is_due(const model::ServiceSpec& spec, const Item& item) const {
    if (const auto* replicated = std::get_if<model::Replicated>(&spec.mode)) {
      const model::ServiceId id = view_.service_by_name(spec.name)->id;
      const auto is_wanted = [&](const Holder& one) {
        return one.service == spec.name &&
               std::ranges::any_of(view_.tasks_of_slot(id, one.slot), [](const auto& task) {
                 return task->desired != model::TaskState::remove;
               });
      };
      const bool is_free = item.kind != Item::Kind::local || item.reported_shared;
      return replicated->replicas > 0 && (is_free || std::ranges::any_of(item.holders, is_wanted));
    }
    const store::Row<model::Node> node = view_.node(item.node);
    return !model::is_job(spec.mode) &&
           (!node || model::node_fit(spec, *node) != model::NodeFit::stop);
  }

  void add_commands(const model::ServiceMount& mount, const Tasks& tasks, Step& step) const {
    const std::string command = choice_of(mount, step.item.name).command;
    if (command.empty()) return;
    const store::Row<model::ServiceSpec> spec = spec_of(mount);
    const size_t before = step.commands.size();
    for (const store::Row<model::Task>& task : tasks) {
      if (!spec || task->service_name != mount.service || !task->wanted() ||
          !is_running(view_, *task))
        continue;
      // The role deploy may have written the command, and mustn't reach an older task's privileges.
      if (model::host_access(*view_.spec_of(*task)).empty() || !model::host_access(*spec).empty())
        step.commands.push_back(
            {task->id, command, mount.stack.empty() ? mount.service : mount.stack});
    }
    if (step.commands.size() > before) return;
    // The replicas of a share that the node has only reported may run on other nodes.
    const bool runs_elsewhere = step.item.reported_shared && has_running_task(mount.service);
    if (spec && !runs_elsewhere && is_due(*spec, step.item)) {
      step.obstacle = fmt::format(
          "service {0} has no running task for its command; see `skep "
          "service ps {0}`",
          mount.service);
      step.may_clear = has_wanted_task(mount.service);
      return;
    }
    step.has_old_dump = true;
    // Each dump is made in a task, which could write afterwards. So none is newer than the last task.
    if (!spec) {
      // A label on the volume itself says that the files of a removed service will do.
      step.needs_dump |=
          !data::service_of(view_, mount) && !step.item.labels.contains(std::string(kBackupLabel));
      return;
    }
    const bool is_its_data =
        step.item.kind != Item::Kind::local || model::is_global(spec->mode) ||
        std::ranges::count(step.item.holders, mount.service, &Holder::service) > 0;
    step.needs_dump |=
        model::is_job(spec->mode) || (is_its_data && !has_wanted_task(mount.service));
  }

  bool has_task(const std::string& service,
                const std::function<bool(const model::Task&)>& test) const {
    bool found = false;
    if (const store::Row<model::Service> row = view_.service_by_name(service))
      view_.each_task_of_service(row->id, [&](const auto& task) { found = found || test(*task); });
    return found;
  }
  bool has_running_task(const std::string& service) const {
    return has_task(service, [&](const model::Task& task) { return is_running(view_, task); });
  }
  bool has_wanted_task(const std::string& service) const {
    return has_task(service,
                    [](const model::Task& task) { return task.wanted() && !task.ended(); });
  }

  // Adds `moment`, merged with all earlier ones that have one of its `replicas`.
  void join(Moment moment, const std::set<std::string>& replicas) {
    const size_t own = moments_.size();
    merged_into_.push_back(own);
    for (const std::string& replica : replicas) {
      size_t other = moment_of_.try_emplace(replica, own).first->second;
      while (merged_into_[other] != other) other = merged_into_[other];
      if (other == own) continue;
      merged_into_[other] = own;
      Moment earlier = std::exchange(moments_[other], {});
      std::ranges::move(moment.steps, std::back_inserter(earlier.steps));
      std::ranges::move(moment.services, std::back_inserter(earlier.services));
      moment = std::move(earlier);
    }
    moments_.push_back(std::move(moment));
  }

  const store::View& view_;
  std::map<std::pair<std::string, model::NodeId>, Tasks> users_;  // no node: a cluster volume
  std::set<std::string> restoring_;
  std::vector<Moment> moments_;  // one that was merged into a later one is empty
  std::vector<size_t> merged_into_;
  std::map<std::string, size_t> moment_of_;  // by replica
};

}  // namespace

SavePlan plan_backup(const store::View& view) {
  SavePlanner planner(view);
  const std::vector<Holding> all = holdings(view);
  for (const Holding& holding : all) {
    if (holding.item.is_saved()) planner.add(holding);
  }
  return {std::move(planner).moments(), uncovered(view, all)};
}

bool is_uncovered(const store::View& view, const Holding& holding) {
  const Item& item = holding.item;
  return item.method == Method::none && !holding.is_lost &&
         (item.kind == Item::Kind::cluster || is_used(view, item));
}

std::vector<std::string> uncovered(const store::View& view, const std::vector<Holding>& all) {
  const bool is_off = view.cluster()->backups.location.empty();
  std::set<std::string> names, with_data;
  for (const Holding& holding : all) {
    for (const model::ServiceMount& mount : holding.item.mounts) with_data.insert(mount.service);
    if (is_off ? holding.item.is_saved() && !holding.is_unasked : is_uncovered(view, holding))
      names.insert(holding.item.name);
  }
  // The label saves nothing if the data is in the container, or in a volume that ends with it.
  const auto may_hold_data = [](const model::Mount& one) {
    return (one.is_volume() && !one.source.empty()) || model::is_data_bind(one);
  };
  for (const auto& service : view.tagged<model::Service>(store::label_tag(kBackupLabel))) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    if (model::guards_data(model::data_labels_in(spec->labels)) &&
        !with_data.contains(service->name) &&
        std::ranges::none_of(spec->task.container.mounts, may_hold_data))
      names.insert("service " + service->name + " (it has no named volume)");
    if (!with_data.contains(service->name) || model::may_keep_anonymous_volumes(*spec)) continue;
    for (const model::Mount& one : spec->task.container.mounts) {
      const model::ServiceMount mount{
          .service = service->name, .target = one.target, .labels = spec->labels};
      if (one.is_volume() && one.source.empty() && choice_of(mount, "").method > Method::off)
        names.insert(one.target + " of service " + service->name + " (it isn't a named volume)");
    }
  }
  return {names.begin(), names.end()};
}

bool has_running_restore(const store::View& view, const model::Operation& mark) {
  return nullptr != view.first<model::Operation>([&](const model::Operation& hold) {
    return hold.writes && hold.purpose == kRestorePurpose &&
           std::ranges::find_first_of(hold.volumes, mark.volumes) != hold.volumes.end();
  });
}

std::string unfinished_restore_advice(const std::string& options) {
  return "no task starts on the restore's volumes until it is finished. Repeat it with " + options +
         ", or accept a mix of old and restored data with `skep backup restore --abandon`";
}

Status check_covered(const store::View& view, const std::string& stack) {
  bool opts_out = false, saves_any = false;
  for (const Holding& holding : holdings(view)) {
    if (std::ranges::count(holding.item.mounts, stack, &model::ServiceMount::stack) == 0) continue;
    if (is_uncovered(view, holding))
      return fail(ErrorKind::precondition,
                  holding.item.name +
                      " isn't a node's own, so it is saved only by a label; first deploy its "
                      "service with the label skep.backup=pause, or skep.backup=off");
    opts_out |= holding.item.method == Method::off;
    saves_any |= holding.item.is_saved();
  }
  if (saves_any || !opts_out) return {};
  return fail(
      ErrorKind::precondition,
      "all of the stack's data has the label skep.backup=off; remove that, or leave out --backup");
}

void keep_stack(SavePlan& plan, const std::string& stack) {
  const auto is_its_own = [&](const Step& step) {
    return std::ranges::count(step.item.mounts, stack, &model::ServiceMount::stack) > 0;
  };
  std::erase_if(plan.moments, [&](const Moment& moment) {
    return std::ranges::none_of(moment.steps, is_its_own);
  });
  plan.uncovered.clear();
}

}  // namespace skep::backup
