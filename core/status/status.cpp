// The checks of `skep status`. Each is a function that records problems and returns a summary line.
// SPDX-License-Identifier: Apache-2.0
#include "core/status/status.hpp"

#include <fmt/core.h>

#include <tuple>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/identity/expiry.hpp"
#include "core/model/limits.hpp"
#include "core/rules/features.hpp"
#include "core/scheduler/groups.hpp"
#include "core/status/exposure.hpp"
#include "core/status/firewalls.hpp"
#include "core/status/services.hpp"

namespace skep::status {
namespace {

// Disk usage levels that are reported as problems. A node starts to remove images at 85 %
// (core/images/removal.hpp), so reaching these levels means that removing images didn't help.
constexpr int64_t kDiskWarningPercent = 90;
constexpr int64_t kDiskCriticalPercent = 97;
// Warn in the last 1/N of a certificate's lifetime. A node normally renews it long before.
constexpr int kCertificateLastPart = 10;
// Warn at most this long before a certificate expires. Warnings normally begin a tenth of the
// configured lifetime before the expiry. Without this cap, raising that setting would cause early
// warnings about the shorter-lived certificates that were issued before the change.
constexpr model::Nanoseconds kCertificateNoticeMax = std::chrono::days(9);

std::string share(size_t some, size_t all, const std::string& what) {
  return fmt::format("{} of {} {}", some, all, what);
}

std::string why_down(const model::Node& node, model::WallTime now) {
  const model::NodeStatus& status = node.status;
  if (!status.down_since || node.is_shutting_down() || status.may_be_rebooting)
    return status.message;
  if (status.away_until <= now) return "the managers no longer hear from it";
  const auto left = std::chrono::ceil<std::chrono::minutes>(status.away_until - now);
  return fmt::format(
      "most nodes went down together, so its tasks wait up to {} min for it; drain it to move them "
      "now",
      left.count());
}

// Runs the status checks and collects their report. The references must outlive this object.
class Assessment {
 public:
  Assessment(const store::View& view, const Facts& facts) : view_(view), facts_(facts) {
    view.each_node([&](const store::Row<model::Node>& node) {
      if (!node->has_left() || node->manager) members_.push_back(node);
      if (node->is_ready()) ready_.push_back(node);
    });
  }

  Report run() {
    report_.summaries = {{Check::quorum, quorum()},
                         {Check::nodes, nodes()},
                         {Check::services, services()},
                         {Check::updates, updates()}};
    if (!facts_.is_for_stacks) check_whole_cluster();
    std::ranges::stable_sort(report_.problems, [](const Problem& a, const Problem& b) {
      return std::tie(b.level, a.check, a.subject.name) <
             std::tie(a.level, b.check, b.subject.name);
    });
    return std::move(report_);
  }

 private:
  void check_whole_cluster() {
    report_.summaries.insert({{Check::volumes, volumes()},
                              {Check::certificates, certificates()},
                              {Check::disks, disks()},
                              {Check::networks, networks()}});
    if (std::string said = assess_firewalls(view_, facts_, report_.problems); !said.empty())
      report_.summaries[Check::firewall] = std::move(said);
    lost_images();
    check_exposure(view_, facts_, report_.problems);
    features();
    if (!asks_only_managers(view_)) return;
    for (const Check check : {Check::disks, Check::networks})
      report_.summaries[check] +=
          fmt::format("; above {} nodes only managers are asked, so see the workers' metrics",
                      model::kNodesAskedMax);
  }

  // Records a problem of a node. Its message is the node's name followed by `what`.
  void add(Check check, const model::Node& node, const std::string& what, const std::string& why,
           Level level = Level::warning) {
    report_.problems.push_back({level,
                                check,
                                {"node", node.id.str(), node.shown_name()},
                                node.shown_name() + " " + what,
                                why});
    if (check == Check::quorum || node.is_down()) report_.problems.back().topic = kDownTopic;
  }

  // Returns the node's health report, or null if the node wasn't asked or gave no answer.
  const NodeHealth* node_health_of(const model::Node& node) const {
    const auto found = facts_.node_health.find(node.id);
    return found != facts_.node_health.end() && found->second.error.empty() ? &found->second
                                                                            : nullptr;
  }

  std::string quorum() {
    size_t managers = 0;
    std::vector<store::Row<model::Node>> lost;
    for (const store::Row<model::Node>& node : members_) {
      managers += node->manager.has_value();
      if (node->manager && node->manager->reachability == model::Reachability::unreachable)
        lost.push_back(node);
    }
    const size_t majority = managers / 2 + 1;
    const store::Row<model::Node> leader = view_.node(facts_.leader);
    if (!leader) {
      report_.problems.push_back(
          {Level::critical,
           Check::quorum,
           {},
           "this manager reaches no leader",
           share(majority, managers,
                 "managers must reach each other. Most tasks go on running, but nothing can "
                 "change, and "
                 "all else here may be out of date. If the others are only busy or restarting, "
                 "wait. If they are lost for good, run `skep swarm init --force-new-cluster` on "
                 "one remaining manager")});
      return "no leader";
    }
    const size_t reachable = managers - lost.size();
    const char* remedy = view_.cluster() && view_.cluster()->spec.auto_lock_managers
                             ? "start it and run `skep swarm unlock` on it"
                             : "start it again";
    for (const store::Row<model::Node>& node : lost)
      add(Check::quorum, *node, "is unreachable as a manager",
          fmt::format("{0}{2}, or if it is lost for good, run `skep node demote {1}` "
                      "and `skep node rm {1}`, and add another manager",
                      reachable <= majority ? "if one more fails, the quorum is lost; " : "",
                      node->shown_name(), remedy));
    return leader->shown_name() + " leads; " + share(reachable, managers, "managers reachable") +
           (managers == 2 ? "; if either fails, the quorum is lost, so add a third" : "");
  }

  std::string nodes() {
    size_t drained = 0;
    for (const store::Row<model::Node>& node : members_) {
      if (node->is_drained()) {
        ++drained;
      } else if (node->is_down()) {
        add(Check::nodes, *node, "is down", why_down(*node, facts_.now));
      } else if (!node->status.message.empty()) {
        add(Check::nodes, *node,
            node->description.takes_no_tasks ? "takes no new tasks" : "needs attention",
            node->status.message);
      } else if (const NodeHealth* health = node_health_of(*node);
                 health && !health->driver_error.empty()) {
        add(Check::nodes, *node, "has a driver that doesn't work", health->driver_error);
      } else if (health && !health->port_error.empty()) {
        add(Check::nodes, *node, "can't open a port of skepd", health->port_error);
      }
      if (const NodeHealth* health = node_health_of(*node);
          health && !health->stopped_work.empty() && !is_replaced(*node)) {
        add(Check::nodes, *node, "has stopped some containers", health->stopped_work,
            Level::critical);
      }
    }
    return share(ready_.size(), members_.size(), "ready") +
           (drained ? fmt::format(", {} drained", drained) : "") + bundled_programs();
  }

  // Whether all that the node has stopped is being replaced, or has been. It learns that only a moment after its return.
  bool is_replaced(const model::Node& node) const {
    using Phase = model::Fence::Phase;
    return facts_.leader && !view_.first<model::Fence>([&](const model::Fence& fence) {
      return fence.node == node.id &&
             (fence.phase <= Phase::armed || fence.phase == Phase::lifting);
    });
  }

  // Lists the programs bundled with skep, such as runc, and the nodes that use them. Operating
  // system updates don't patch these programs.
  std::string bundled_programs() const {
    constexpr size_t kListsMax = 3, kListBytesMax = 200;
    std::map<std::string, std::vector<std::string>> users;
    for (const store::Row<model::Node>& node : ready_) {
      if (const NodeHealth* health = node_health_of(*node); health && !health->bundled.empty())
        users[health->bundled.substr(0, kListBytesMax)].push_back(node->shown_name());
    }
    std::string text;
    size_t shown = 0;
    for (const auto& [programs, names] : users) {
      if (++shown > kListsMax) return text + "; more nodes use other bundled programs";
      const std::string more =
          names.size() > 1 ? fmt::format(" and {} more", names.size() - 1) : "";
      text += fmt::format("; bundled on {}{}: {}", std::ranges::min(names), more, programs);
    }
    return text;
  }

  std::string services() {
    size_t all = 0, full = 0;
    size_t stopped = 0, starting = 0;
    bool has_jobs = false;
    report_.counts = count_tasks(view_);
    view_.each_service([&](const store::Row<model::Service>& service) {
      const TaskCounts counts = report_.counts.at(service->id);
      const model::Labels& labels = view_.spec_of(*service)->labels;
      if (labels.contains(std::string(model::kAttendedLabel))) return;  // its client reports on it
      stopped += labels.contains(std::string(model::kStoppedLabel));
      has_jobs |= service->job.has_value();
      all += !service->job;
      const bool is_full = counts.running + counts.completed >= counts.desired;
      full += !service->job && is_full;
      std::vector<Problem> problems = problems_of(view_, *service, counts, facts_.now);
      starting += !service->job && !is_full && problems.empty();
      for (Problem& problem : problems) report_.problems.push_back(std::move(problem));
    });
    std::ranges::move(undone_deploys(view_, facts_.now), std::back_inserter(report_.problems));
    for (const scheduler::PlacementGroup& group : scheduler::groups_in(view_)) {
      const std::string why = scheduler::site_of(view_, group).why_apart(view_);
      if (why.empty()) continue;
      const model::Service& first = *group.members.begin()->second.service;
      report_.problems.push_back({Level::warning,
                                  Check::services,
                                  {"service", first.id.str(), first.name},
                                  "the placement group of " + group.names() + " isn't on one node",
                                  why});
    }
    return all == 0
               ? "none"
               : share(full, all, "run all their tasks") + (has_jobs ? ", not counting jobs" : "") +
                     (starting == 0 ? "" : fmt::format("; {} starting", starting)) +
                     (stopped == 0 ? "" : fmt::format("; {} stopped", stopped));
  }

  // Returns a summary of the rollouts, such as "2 in progress; 1 with a problem". Call it after
  // services(), which adds the rollouts' problems to the report.
  std::string updates() {
    size_t rolling = 0;
    view_.each_service([&](const store::Row<model::Service>& service) {
      rolling += service->rollout && service->rollout->is_active();
    });
    const auto troubled = std::ranges::count(report_.problems, Check::updates, &Problem::check);
    if (const auto cluster = view_.cluster(); cluster && cluster->spec.hold_feature_level == true) {
      report_.problems.push_back(
          {Level::warning,
           Check::updates,
           {},
           "an upgrade of skep isn't finished",
           "new features are held back until `skep machine upgrade` has run to its end, or until "
           "`skep swarm update --hold-feature-level=false`"});
    }
    std::set<std::string> stacks;
    view_.each<model::StackRevision>([&](const store::Row<model::StackRevision>& revision) {
      if (revision->deploy.outcome == model::Deploy::Outcome::running)
        stacks.insert(revision->stack);
    });
    const std::string deploys = "deploying " + model::join({stacks.begin(), stacks.end()}, ", ");
    const std::string rollouts = (rolling ? std::to_string(rolling) : "none") + " in progress";
    return (stacks.empty() ? rollouts
            : rolling      ? rollouts + "; " + deploys
                           : deploys) +
           (troubled ? fmt::format("; {} with a problem", troubled) : "");
  }

  std::string volumes() {
    size_t all = 0, well = 0;
    view_.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
      std::string error = volume->failure.error;
      for (const model::VolumeAttachment& one : volume->attachments) {
        if (error.empty()) error = one.failure.error;
      }
      ++all;
      well += error.empty();
      if (error.empty()) return;
      const std::string& name = volume->spec.name;
      report_.problems.push_back({Level::warning,
                                  Check::volumes,
                                  {"volume", volume->id.str(), name},
                                  "the storage of volume " + name + " fails",
                                  error});
    });
    return all == 0 ? "no cluster volumes; `backups` and `survival` cover the local ones"
                    : share(well, all, "cluster volumes without errors");
  }

  std::string certificates() {
    const store::Row<model::Cluster> cluster = view_.cluster();
    model::WallTime first;
    for (const store::Row<model::Node>& node : members_) {
      const model::WallTime end = node->certificate_expires_at;
      if (!end) continue;
      if (!first || end < first) first = end;
      if (end <= facts_.now) {
        add(Check::certificates, *node, "has an expired certificate",
            identity::expiry_advice(*node, facts_.now - end), Level::critical);
      } else if (end - facts_.now < std::min(cluster->spec.node_cert_expiry / kCertificateLastPart,
                                             kCertificateNoticeMax)) {
        add(Check::certificates, *node, "hasn't renewed its certificate",
            "it expires at " + model::time_text(end));
      }
    }
    const std::string time = model::time_text(first);
    return first ? "the first node certificate expires on " + time.substr(0, time.find('T'))
                 : "not known";
  }

  void features() {
    auto number = static_cast<uint8_t>(Check::first_feature);
    for (const model::FeatureRules* feature : model::feature_rules()) {
      const Check check{number++};
      if (!feature->assess || (feature->is_forecast && !facts_.leader)) continue;
      std::vector<Problem> problems;
      const std::string summary = feature->assess(view_, facts_.now, problems);
      if (!summary.empty()) report_.summaries[check] = summary;
      for (Problem& problem : problems) {
        problem.check = check;
        report_.problems.push_back(std::move(problem));
      }
    }
  }

  std::string disks() {
    std::optional<std::pair<int64_t, std::string>> fullest;
    for (const store::Row<model::Node>& node : ready_) {
      const NodeHealth* health = node_health_of(*node);
      if (!health) continue;
      const int64_t percent = health->disk_percent;
      if (!fullest || percent > fullest->first) fullest.emplace(percent, node->shown_name());
      const bool is_critical = percent >= kDiskCriticalPercent || !health->disk_error.empty();
      if (!is_critical && percent < kDiskWarningPercent) continue;
      add(Check::disks, *node, fmt::format("has a disk that is {} % full", percent),
          health->disk_error, is_critical ? Level::critical : Level::warning);
    }
    if (!fullest) return "not known";
    return fmt::format("the fullest is at {} %, on {}", fullest->first, fullest->second);
  }

  void lost_images() {
    const std::set<std::string>& names = facts_.lost_images;
    if (names.empty()) return;
    report_.problems.push_back(
        {Level::warning,
         Check::disks,
         {},
         "no reachable manager has the stored image " + *names.begin() +
             (names.size() > 1 ? fmt::format(" and {} more", names.size() - 1) : ""),
         "a node that lacks it can't start its tasks; push or deploy it again, or for a driver "
         "repeat "
         "`skep plugin install`, or remove it with `skep image rm --cluster`"});
  }

  std::string networks() {
    size_t well = 0;
    for (const store::Row<model::Node>& node : ready_) {
      for (const model::Port port : node->description.ports_in_use)
        add(Check::networks, *node, "doesn't serve port " + model::port_text(port),
            "a process or a standalone container had it first; stop that one");
      const auto asked = facts_.node_health.find(node->id);
      if (asked == facts_.node_health.end()) continue;
      const NodeHealth& health = asked->second;
      if (!health.error.empty()) {
        add(Check::networks, *node, "can't be asked about its disks and networks", health.error);
      } else if (health.drift > 0) {
        add(Check::networks, *node, "has damaged networks",
            "`skep net check` lists what isn't repaired yet");
      } else if (!health.network_error.empty()) {
        add(Check::networks, *node, "reports errors in reaching other nodes", health.network_error);
      } else {
        ++well;
      }
    }
    return facts_.node_health.empty() ? "not known"
                                      : "no drift on " + share(well, ready_.size(), "nodes");
  }

  const store::View& view_;
  const Facts& facts_;
  std::vector<store::Row<model::Node>> members_;
  std::vector<store::Row<model::Node>> ready_;
  Report report_;
};

}  // namespace

std::string_view check_name(Check check) {
  constexpr std::string_view kNames[] = {"quorum",       "nodes", "services", "updates", "volumes",
                                         "certificates", "disks", "networks", "firewall"};
  static_assert(std::size(kNames) == static_cast<size_t>(Check::first_feature));
  const auto index = static_cast<size_t>(check);
  return index < std::size(kNames) ? kNames[index]
                                   : model::feature_rules().at(index - std::size(kNames))->name;
}

bool asks_only_managers(const store::View& view) {
  return view.totals().nodes > model::kNodesAskedMax;
}

Report assess(const store::View& view, const Facts& facts) {
  return Assessment(view, facts).run();
}

}  // namespace skep::status
