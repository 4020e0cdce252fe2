// A cluster without daemons: requests go in, the planner decides, the store applies, as in a
// manager whose disk is instant. Time advances only when a test moves it; ids are sequential.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <string>
#include <type_traits>
#include <vector>

#include "core/planner/planner.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/requests.hpp"
#include "core/store/store.hpp"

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

// The error's message, or "".
template <class T>
std::string message_of(const Result<T>& result) {
  return result ? "" : result.error().message;
}

class CountingIds final : public model::IdSource {
 public:
  explicit CountingIds(uint64_t series = 0) : high_(7 + (series << 32)) {}
  model::IdBits next() override { return {high_, ++last_}; }

 private:
  uint64_t high_;
  uint64_t last_ = 0;
};

class World {
 public:
  // With a `batch_reads` of its own, each call runs a single batch and may leave work for the next.
  // Worlds with different `number`s have no id in common.
  explicit World(size_t nodes, std::optional<size_t> batch_reads = std::nullopt,
                 uint64_t number = 0);

  // Calls `request(draft, arguments...)`, plans and applies. Returns what the request returned.
  template <class Request, class... Arguments>
  auto ask(Request&& request, Arguments&&... arguments) {
    store::Draft draft(store_);
    if constexpr (std::is_void_v<decltype(request(draft, arguments...))>) {
      request(draft, arguments...);
      conclude(draft);
    } else {
      auto answer = request(draft, arguments...);
      conclude(draft);
      return answer;
    }
  }
  // Runs batches until the planner has no work left.
  void finish();
  bool unfinished() const { return planner_.unfinished(); }
  // Advances time by `by` and lets the planner check its deadlines.
  void pass(model::Nanoseconds by);

  model::ServiceId create(const std::string& name, uint64_t replicas);
  model::ServiceId create(const model::ServiceSpec& wanted) { return add_service(wanted).value(); }
  // Like create(), and the agents then start the tasks.
  model::ServiceId start(const model::ServiceSpec& wanted);
  model::ServiceId start(const std::string& name, uint64_t replicas) {
    return start(spec(name, replicas));
  }
  Status set_labels(size_t index, const model::Labels& labels);
  Status scale(model::ServiceId service, uint64_t replicas);
  Status set_availability(size_t node, model::NodeAvailability availability);
  // Adds a ready worker, which gets the next index.
  void join();
  void lose(size_t node);
  void regain(size_t node);
  // What the node's agent would report.
  void report(const model::Task& task, model::TaskState state);
  void report_status(const model::Task& task, const model::TaskStatus& status);
  // Moves every assigned task to its desired state: running or stopped.
  void agents_obey();

  std::vector<store::Row<model::Task>> tasks(model::ServiceId service) const;
  // Counts the tasks that should run, by node index.
  std::map<size_t, size_t> spread(model::ServiceId service) const;
  size_t running(model::ServiceId service) const;

  static model::ServiceSpec spec(const std::string& name, uint64_t replicas);
  model::NodeId node(size_t index) const { return nodes_.at(index); }
  // The inverse of node().
  size_t index_of(model::NodeId id) const;
  size_t nodes() const { return nodes_.size(); }
  const store::Store& store() const { return store_; }
  CountingIds& ids() { return ids_; }
  model::WallTime now() const { return now_; }
  uint64_t entries() const { return index_; }
  void forget_and_replan();
  // The leader plans, but is replaced before anything is committed.
  void plan_without_commit();

  static model::ServiceSpec attached(const std::string& name, uint64_t replicas,
                                     const std::vector<std::string>& networks) {
    model::ServiceSpec made = spec(name, replicas);
    made.endpoint.emplace();
    for (const std::string& network : networks) made.task.networks.push_back({network});
    return made;
  }

  Result<model::NetworkId> add_network(const model::NetworkSpec& spec) {
    return ask([&](store::Draft& draft) { return requests::create_network(draft, spec, ids()); });
  }
  Result<model::NetworkId> add_network(const std::string& name, std::string_view subnet = "") {
    return add_network({.name = name, .subnet = cidr(subnet)});
  }
  Result<model::ServiceId> add_service(const model::ServiceSpec& spec) {
    return ask([&](store::Draft& draft) { return requests::create_service(draft, spec, ids()); });
  }
  Status update(model::ServiceId id, const model::ServiceSpec& spec) {
    return ask(requests::update_service, id, store_.service(id)->meta.version, spec);
  }
  Status roll_back(model::ServiceId id) {
    return ask(requests::rollback_service, id, store_.service(id)->meta.version);
  }
  Status remove(model::NetworkId id) { return ask(requests::remove_network, id); }
  Status remove(model::ServiceId id) { return ask(requests::remove_service, id); }
  // Changes one row directly.
  template <class Id, class Edit>
  void edit(Id id, Edit change) {
    ask([&](store::Draft& draft) {
      auto row = *draft.get(id);
      change(row);
      draft.put(row);
    });
  }
  // As report(), from a node that still has the task's interfaces.
  void report_reserving(const model::Task& task, model::TaskState state) {
    report_status(task, {.state = state, .reserves_addresses = true});
  }
  // Long enough for an update of a few slots.
  void settle() {
    for (int second = 0; second < 30; ++second) {
      agents_obey();
      pass(std::chrono::seconds(1));
    }
  }

  std::function<void(const store::Applied&)> on_applied;

 private:
  void admit();
  void commit(store::Draft& draft);
  void conclude(store::Draft& draft);

  CountingIds ids_;
  store::Store store_;
  planner::Planner planner_;
  bool stepwise_;
  std::vector<model::NodeId> nodes_;
  model::WallTime now_{1'000'000'000'000};
  uint64_t index_ = 0;
};

}  // namespace skep::test
