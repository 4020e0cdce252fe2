// An address moves in the write that marks its node as down. Only the nodes' probation is kept in memory, so a new
// leader trusts all that are ready.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/rules/keeper.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "core/rules/constraint.hpp"
#include "features/address/rules/choice.hpp"
#include "features/address/rules/jobs.hpp"

namespace skep::address {
namespace {

using model::FloatingAddress;

bool is_away(const model::Node& node) {
  return node.is_down() || node.is_shutting_down();
}

class Keeper final : public planner::Module {
 public:
  explicit Keeper(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "floating addresses"; }
  void start(const store::View&) override {}

  void on_cluster(const store::View&, const planner::Change<model::Cluster>& change) override {
    is_due_ |=
        change.after && (!change.before || change.before->addresses != change.after->addresses);
  }

  void on_node(const store::View&, const planner::Change<model::Node>& change) override {
    if (!has_addresses_) return;
    const auto& [before, after] = change;
    const auto facts = [](const model::Node& node) {
      return std::tuple(node.status.state, node.has_left(), node.is_shutting_down(),
                        node.is_drained());
    };
    is_due_ |= !before || !after || facts(*before) != facts(*after) ||
               model::constraint_values_differ(*before, *after);
    if (after && !is_away(*after) && (!before || is_away(*before))) returned_[after->id] = {};
  }

  void on_service(const store::View&, const planner::Change<model::Service>& change) override {
    is_due_ |= jobs_.contains(change.row().id);
  }
  void on_task(const store::View&, const planner::Change<model::Task>& change) override {
    is_due_ |= jobs_.contains(change.row().service);
  }

  void decide(store::Draft& draft, model::WallTime now, planner::Batch&) override {
    if (!std::exchange(is_due_, false) && (!next_look_ || now < *next_look_)) return;
    next_look_.reset();
    jobs_.clear();
    has_addresses_ = draft.cluster() && !draft.cluster()->addresses.empty();
    if (!has_addresses_) return;
    std::erase_if(returned_,
                  [&](auto& one) { return one.second && one.second + kProbation <= now; });
    for (auto& [node, since] : returned_) since = since ? since : now;
    std::vector<FloatingAddress> addresses = draft.cluster()->addresses;
    std::vector<model::Incident> news;
    for (FloatingAddress& address : addresses) {
      tend(draft, address, now);
      if (address.job) jobs_.insert(address.job);
      if (address.successes == 0 || address.cause.empty()) continue;
      const std::string what = "address " + address.spec.name + " now leads to " +
                               names_of(draft, address.targets) + ", because " +
                               std::exchange(address.cause, "");
      news.push_back({"address/" + address.spec.name, false, what, "skep address ls", now});
    }
    std::erase_if(addresses,
                  [](const FloatingAddress& one) { return one.is_removed && one.former.empty(); });
    if (addresses == draft.cluster()->addresses) return;
    model::Cluster cluster = *draft.cluster();
    cluster.addresses = std::move(addresses);
    for (model::Incident& one : news) cluster.notifications.add_news(std::move(one));
    draft.put(std::move(cluster));
  }

  std::optional<model::WallTime> next_deadline() const override { return next_look_; }

 private:
  void look_at(model::WallTime time, model::WallTime now) {
    if (now < time) next_look_ = std::min(time, next_look_.value_or(time));
  }

  void tend(store::Draft& draft, FloatingAddress& address, model::WallTime now) {
    // A machine drops its addresses when it leaves the cluster. Its record in DNS stays until a job deletes it.
    std::erase_if(address.former, [&](const model::AddressTarget& one) {
      const store::Row<model::Node> node = draft.node(one.node);
      return address.spec.kind != Kind::dns && (!node || node->has_left());
    });
    if (address.is_removed) return;
    if (now < address.tried_at) address.tried_at = now;  // the clock was set back
    // A node that is about to restart is better than none.
    if (now < address.spared_until && fit_nodes(draft, address, now).empty())
      address.spared_until = {};
    if (!address.unable.empty() && !address.is_held && now >= next_attempt(address) &&
        fit_nodes(draft, address, now).empty())
      address.unable.clear();
    if (address.proven && address.failures > 0 && !address.job_runs && now >= next_attempt(address))
      address.spec = *std::exchange(address.proven, std::nullopt);
    Choice choice = choose(draft, address, returned_, now);
    look_at(choice.next_look, now);
    if (choice.targets != address.targets) {
      erase_job(draft, address);
      const std::string cause = choice.cause.empty() ? address.cause : choice.cause;
      retarget(address, std::move(choice.targets), now);
      address.cause = cause;
    }
    if (address.spec.kind != Kind::lan) tend_job(draft, address, ids_, now);
    look_at(next_attempt(address), now);
  }

  model::IdSource& ids_;
  bool is_due_ = true;
  bool has_addresses_ = false;
  std::optional<model::WallTime> next_look_;
  std::set<model::ServiceId> jobs_;
  std::map<model::NodeId, model::WallTime> returned_;  // zero until the next decision
};

}  // namespace

std::unique_ptr<planner::Module> make_keeper(model::IdSource& ids) {
  return std::make_unique<Keeper>(ids);
}

}  // namespace skep::address
