// Scans the tables rather than ask where.hpp, so that a wrong tag can't hide a breach.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/check.hpp"

#include <fmt/core.h>

#include "core/data/where.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

using Place = std::pair<model::NodeId, std::string>;

class Checker {
 public:
  explicit Checker(const store::View& view) : view_(view) {}

  Status run() {
    view_.each<model::VolumeClaim>([&](const ClaimRow& claim) { check_claim(*claim); });
    view_.each<model::Data>([&](const DataRow& row) { check_data(*row); });
    view_.each<model::Operation>([&](const auto& one) { check_operation(*one); });
    view_.each_task([&](const store::Row<model::Task>& task) {
      require(!is_about_to_start(*task) || !is_outdated(view_, *task), model::task_name(*task),
              "is placed for data that has left its node");
    });
    return status_;
  }

 private:
  void require(bool holds, const std::string& subject, std::string_view breach) {
    if (!holds && status_)
      status_ = fail(ErrorKind::internal, fmt::format("{} {}", subject, breach));
  }

  bool is_about_to_start(const model::Task& task) const {
    return task.wanted() && task.status.state < model::TaskState::starting &&
           !store::is_silent(view_, task.node);
  }

  void check_claim(const model::VolumeClaim& claim) {
    claimed_.insert(claim.data);
    require(view_.get(claim.data) != nullptr, claim.service + "'s " + claim.volume, "has no row");
  }

  void check_data(const model::Data& row) {
    const std::string title = row.name + " of " + row.hostname;
    if (row.is_removed()) {
      require(claimed_.contains(row.id) || !row.copies.empty(), title, "is a needless row");
    } else {
      require(main_copies_.emplace(row.node, row.name).second, title, "has two rows");
      // A lost volume and an unwritten upload have no files of their own, so a copy may take their place.
      if (row.state != model::Data::State::lost && !row.unwritten)
        require(copies_.emplace(row.node, row.name).second, title, "is also a copy of other data");
    }
    std::set<model::NodeId> nodes;
    for (const model::DataCopy& copy : row.copies) {
      require(nodes.insert(copy.node).second && (row.is_removed() || copy.node != row.node), title,
              "has two copies on " + copy.hostname);
      if (!row.is_removed() || copy.state == model::DataCopy::State::standby)
        require(copies_.emplace(copy.node, row.name).second, title,
                "has a copy on " + copy.hostname + ", which has other data of that name");
    }
  }

  void check_operation(const model::Operation& operation) {
    if (operation.lasting || operation.has_ended()) return;
    for (const model::NodeId node : {operation.node, operation.to}) {
      for (const std::string& name : operation.volumes)
        require(!node || reserved_.emplace(node, name).second, name, "has two operations");
    }
    if (!operation.excludes_tasks() || operation.cluster_volume) return;
    view_.each_task_of_node(operation.node, [&](const store::Row<model::Task>& task) {
      require(
          !task->wanted() || task->ended() || !mounts_any_volume(view_, *task, operation.volumes),
          model::task_name(*task), "should run during " + operation.purpose);
    });
  }

  const store::View& view_;
  Status status_;
  std::set<model::DataId> claimed_;
  std::set<Place> main_copies_, copies_, reserved_;
};

}  // namespace

Status check(const store::View& view) {
  return is_migrated(view) ? Checker(view).run() : Status();
}

}  // namespace skep::data
