// The planner tests' World with requests about networks, and agents that hold addresses.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/network_requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {

inline model::Cidr cidr(std::string_view text) {
  return model::Cidr::parse(text).value_or(model::Cidr{});
}

// The status and error message that a client would see, or "ok".
template <class T>
std::string outcome(const Result<T>& result) {
  if (result) return "ok";
  return std::to_string(info(result.error().kind).http_status) + " " + result.error().message;
}

class NetworkWorld : public World {
 public:
  using World::World;

  static model::ServiceSpec attached(const std::string& name, uint64_t replicas,
                                     const std::vector<std::string>& networks) {
    model::ServiceSpec made = spec(name, replicas);
    made.endpoint.emplace();
    for (const std::string& network : networks) made.task.networks.push_back({network});
    return made;
  }

  Result<model::NetworkId> add_network(const model::NetworkSpec& spec) {
    return ask([&](store::Draft& draft) { return planner::create_network(draft, spec, ids()); });
  }
  Result<model::NetworkId> add_network(const std::string& name, std::string_view subnet = "") {
    return add_network({.name = name, .subnet = cidr(subnet)});
  }
  Result<model::ServiceId> add_service(const model::ServiceSpec& spec) {
    return ask([&](store::Draft& draft) { return planner::create_service(draft, spec, ids()); });
  }
  Status update(model::ServiceId id, const model::ServiceSpec& spec) {
    return ask([&](store::Draft& draft) {
      return planner::update_service(draft, id, draft.service(id)->meta.version, spec);
    });
  }
  Status roll_back(model::ServiceId id) {
    return ask([&](store::Draft& draft) {
      return planner::rollback_service(draft, id, draft.service(id)->meta.version);
    });
  }
  Status remove(model::NetworkId id) {
    return ask([&](store::Draft& draft) { return planner::remove_network(draft, id); });
  }
  Status remove(model::ServiceId id) {
    return ask([&](store::Draft& draft) { return planner::remove_service(draft, id); });
  }
  // Changes one row directly.
  template <class Id, class Edit>
  void edit(Id id, Edit change) {
    ask([&](store::Draft& draft) {
      auto row = *draft.get(id);
      change(row);
      draft.put(row);
      return 0;
    });
  }
  // As report(), from a node that still has the task's interfaces.
  void report_holding(const model::Task& task, model::TaskState state) {
    ask([&](store::Draft& draft) {
      planner::report_status(draft, task.node,
                             {{task.id, {.state = state, .holds_addresses = true}}}, now());
      return 0;
    });
  }
  // Long enough for an update of a few slots.
  void settle() {
    for (int second = 0; second < 30; ++second) {
      agents_obey();
      pass(std::chrono::seconds(1));
    }
  }
};

}  // namespace skep::test
