// The circle is found by a search from volume to service to volume.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/sharing.hpp"

#include <algorithm>

#include "core/model/local_volumes.hpp"
#include "core/model/shared_volumes.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

struct Circle {
  std::set<std::string> volumes;
  std::set<model::ServiceId> services;
};

Circle circle_of(const store::View& view, model::ServiceId first) {
  std::map<model::ServiceId, std::vector<std::string>> volumes;
  std::map<std::string, std::vector<model::ServiceId>> users;
  view.each_service([&](const store::Row<model::Service>& service) {
    for (const std::string& volume : model::shared_volumes(*view.spec_of(*service))) {
      if (store::volume_named(view, volume)) continue;  // a cluster volume follows its task
      volumes[service->id].push_back(volume);
      users[volume].push_back(service->id);
    }
  });
  Circle circle;
  for (std::vector<model::ServiceId> open = {first}; !open.empty();) {
    const model::ServiceId service = open.back();
    open.pop_back();
    for (const std::string& volume : volumes[service]) {
      circle.services.insert(service);
      if (circle.volumes.insert(volume).second)
        open.insert(open.end(), users[volume].begin(), users[volume].end());
    }
  }
  return circle;
}

}  // namespace

store::Row<model::VolumeClaim> shared_claim(const store::View& view, const std::string& volume) {
  const auto rank = [&](const model::VolumeClaim& claim) {
    return std::pair(view.service_by_name(claim.service) != nullptr, claim.meta.version);
  };
  store::Row<model::VolumeClaim> best;
  view.each<model::VolumeClaim>([&](const store::Row<model::VolumeClaim>& claim) {
    if (claim->volume == volume && (!best || rank(*claim) > rank(*best))) best = claim;
  });
  return best;
}

store::Row<model::VolumeClaim> claim_of_circle(const store::View& view, const model::Task& task) {
  const Circle circle = circle_of(view, task.service);
  store::Row<model::VolumeClaim> found;
  for (const std::string& volume : circle.volumes) {
    if (!found) found = shared_claim(view, volume);
  }
  for (const model::ServiceId service : circle.services) {
    view.each_task_of_service(service, [&](const store::Row<model::Task>& other) {
      const store::Row<model::Node> node = view.node(other->node);
      const bool same_slot = service == task.service && other->slot == task.slot;
      if (found || !node || same_slot || !other->wanted() ||
          other->status.state >= model::TaskState::starting)
        return;
      found = std::make_shared<const model::VolumeClaim>(
          model::VolumeClaim{.service = task.service_name,
                             .volume = *circle.volumes.begin(),
                             .node = node->id,
                             .hostname = node->description.hostname});
    });
  }
  return found;
}

void add_demands_of_circle(const store::View& view, Demand& demand) {
  for (const model::ServiceId id : circle_of(view, demand.key.service).services) {
    const model::SpecKey key{id, view.service(id)->spec_version};
    const Demand other = demand_of(view, *view.spec(key), key);
    demand.constraints.insert(demand.constraints.end(), other.constraints.begin(),
                              other.constraints.end());
    demand.grants.insert(demand.grants.end(), other.grants.begin(), other.grants.end());
  }
}

}  // namespace skep::scheduler
