// The planner module that takes operations on data through the steps that need no node's answer
// (core/data/operations.hpp).
// SPDX-License-Identifier: Apache-2.0
#include "core/data/operations.hpp"

#include <utility>

#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

class Operations final : public Module {
 public:
  explicit Operations(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "operations"; }
  std::optional<model::WallTime> next_deadline() const override { return first_end_; }

  // A node that comes back up may still have a task that uses an operation's volume.
  void on_node(const store::View&, const Change<model::Node>&) override { due_ = true; }
  void on_operation(const store::View&, const Change<model::Operation>&) override { due_ = true; }
  void on_task(const store::View&, const Change<model::Task>& change) override {
    due_ |= stopping_on_.contains(change.row().node);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch&) override {
    if (!std::exchange(due_, false) && (!first_end_ || now < *first_end_)) return;
    first_end_.reset();
    stopping_on_.clear();
    std::vector<store::Row<model::Operation>> rows;
    draft.each<model::Operation>([&](const auto& row) { rows.push_back(row); });
    for (const store::Row<model::Operation>& row : rows) {
      data::follow(draft, *row, ids_, now);
      if (row->step == model::Operation::Step::stopping) stopping_on_.insert(row->node);
      if (!row->lasting && row->expires_at > now)
        first_end_ = std::min(first_end_.value_or(row->expires_at), row->expires_at);
    }
  }

 private:
  model::IdSource& ids_;
  bool due_ = true;
  std::optional<model::WallTime> first_end_;
  std::set<model::NodeId> stopping_on_;
};

}  // namespace

std::unique_ptr<Module> make_operations(model::IdSource& ids) {
  return std::make_unique<Operations>(ids);
}

}  // namespace skep::planner
