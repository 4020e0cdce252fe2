// The read interface to cluster state, for planner modules and all other readers.
//
// A View is either the committed Store or a Draft on top of one. Rows are immutable and shared, so
// a pointer from a View stays valid as long as it is held, though it may become stale. Iteration
// order depends on ids, never on addresses or hashes. The same state gives the same order on every
// machine, which the simulator and replay rely on.
//
// get(), walk(), each() and by_name() read any type in core/store/object_types.hpp. The
// type-specific functions (node(), walk_tasks(), service_by_name()) are more readable equivalents.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "core/store/tags.hpp"
#include "core/store/transaction.hpp"

namespace skep::store {

template <class T>
using Row = std::shared_ptr<const T>;  // null: no such object

// A row before and after a change, as the planner, the dispatcher and the event stream receive it.
// A null `before` is a creation, a null `after` a deletion.
template <class T>
struct Replaced {
  Row<T> before;
  Row<T> after;

  // The row after the change, or before it if it was deleted.
  const T& row() const { return after ? *after : *before; }
};

using RowChange = OfEachObjectType<std::variant, Replaced>;

// One applied transaction.
struct Applied {
  uint64_t version = 0;  // the raft index
  model::WallTime time;
  std::vector<RowChange> changes;
};

// Tasks of one service, in order of slot.
using TasksBySlot = std::set<std::pair<model::Slot, model::TaskId>>;

// Counters for the size of a cluster. Each replica is multiplied by its relative cost to the
// managers (View::weight(), 1 for a typical task), so costly specs count more.
struct Totals {
  uint64_t nodes = 0;
  uint64_t replicas = 0;         // that the services ask for; a job asks for all its completions
  uint64_t global_services = 0;  // including global jobs
  uint64_t ties = 0;             // to placement groups (core/rules/ties.hpp), counted for each slot
  uint64_t subnets = 0;  // each KiB of a network's labels, options and addresses counts as one more
  // The memory used by the objects whose number isn't limited: services with all their specs,
  // configs, secrets, stack revisions and cluster volumes. Uncommitted rows aren't counted.
  uint64_t stored_bytes = 0;

  // Adds a service to the totals `by` times; a negative `by` subtracts it. Ignores null.
  void count(const model::ServiceSpec* spec, int by);
  void count(const model::Network* network, int by);
  // The most task slots that all services can have in total: one per replica, plus one per node for
  // each global service.
  uint64_t slots() const { return replicas + global_services * nodes; }
};

// An entry in the store's secondary index: an object's type, one of the keys under which it can be
// found (a "tag", see tags.hpp), and its id.
using TagKey = std::tuple<Kind, std::string, model::IdBits>;
// Sorts after every id, and so after all tasks of a slot.
inline constexpr model::TaskId kAfterAllTasks{{UINT64_MAX, UINT64_MAX}};

// The interface for reading the objects of type T, on which View::get() and similar methods are
// built. It is a virtual base class, because Store and Draft each inherit it twice: through View,
// and through the class that implements it (StoredRows or DraftRows).
template <class T>
class RowsOf {
 public:
  virtual ~RowsOf() = default;

  using Walk = std::function<bool(const Row<T>&)>;
  virtual Row<T> find(IdOf<T> id) const = 0;
  virtual void walk_from(IdOf<T> from, const Walk& visit) const = 0;
};

template <class... Rows>
class AllTables : public virtual Rows... {};

class View : public OfEachObjectType<AllTables, RowsOf> {
 public:
  template <class T>
  using Walk = typename RowsOf<T>::Walk;
  template <class T>
  using Visit = std::function<void(const Row<T>&)>;

  // Looks up a row of any type by id.
  template <class Id>
  Row<ObjectTypeOf<Id>> get(Id id) const {
    return rows<ObjectTypeOf<Id>>().find(id);
  }
  // Finds a row by name, or returns null. Names are DNS labels, so case is ignored, as in Docker.
  template <Named T>
  Row<T> by_name(std::string_view name) const {
    // Prefer the newest row. If a change spans several transactions, a row that is about to be
    // erased may briefly share its name with its replacement.
    Row<T> newest;
    for (const Row<T>& row : tagged<T>(name_tag(name))) {
      if (!newest || newest->meta.version <= row->meta.version) newest = row;
    }
    return newest;
  }
  // Returns the objects that are indexed under the key `tag`, in id order. tags.hpp defines the
  // keys.
  template <class T>
  std::vector<Row<T>> tagged(std::string_view tag) const {
    std::vector<Row<T>> found;
    for (const model::IdBits id : tagged_ids(ObjectType<T>::kKind, tag))
      found.push_back(get(IdOf<T>{id}));
    return found;
  }
  virtual std::set<model::IdBits> tagged_ids(Kind kind, std::string_view tag) const = 0;
  // Visits rows in id order from the first id >= `from` until the visitor returns false. The cost
  // is linear in the rows visited, so a reader may scan a table over several event loop turns and
  // resume where it stopped. It may or may not see a row changed in between, but never sees a
  // partial change.
  template <class Id>
  void walk(Id from, const Walk<ObjectTypeOf<Id>>& visit) const {
    rows<ObjectTypeOf<Id>>().walk_from(from, visit);
  }
  // Visits all rows in id order.
  template <class T>
  void each(const Visit<T>& visit) const {
    walk(IdOf<T>(), [&visit](const Row<T>& row) {
      visit(row);
      return true;
    });
  }

  // The first row in id order that passes `test`; null if there is none.
  template <class T>
  Row<T> first(const std::function<bool(const T&)>& test) const {
    Row<T> found;
    walk(IdOf<T>(), [&](const Row<T>& row) {
      if (test(*row)) found = row;
      return !found;
    });
    return found;
  }

  // The one cluster object; null before `swarm init` has committed it.
  virtual Row<model::Cluster> cluster() const = 0;
  // One version of a service's spec.
  virtual Row<model::ServiceSpec> spec(const model::SpecKey& key) const = 0;
  // All spec versions that the service or any of its tasks refers to. A Draft may also return
  // versions that are no longer referred to.
  virtual std::vector<Row<model::ServiceSpec>> specs_of(model::ServiceId id) const = 0;
  // The relative cost for the managers of handling one task of this spec. A typical task has the
  // cost 1 (codec/spec_weight.hpp).
  virtual size_t weight(const model::SpecKey& key) const = 0;
  // The highest cost per task, as weight() estimates it, among the spec versions that the service
  // or its tasks refer to.
  virtual size_t weight_max(model::ServiceId id) const = 0;
  // The recorded answer to a client request, if there is one and it has not expired.
  virtual Row<AnsweredRequest> answered(model::RequestId id) const = 0;
  // The nodes whose spec name or hostname is `name`, in id order. Node names need not be unique.
  std::vector<Row<model::Node>> nodes_by_name(std::string_view name) const {
    return tagged<model::Node>(name_tag(name));
  }
  // The size of the cluster, without a scan.
  virtual Totals totals() const = 0;
  // Visits the service's tasks in order of slot.
  virtual void each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const = 0;
  // Returns the service's first slot after `after` that has tasks, starting from the beginning if
  // `after` is empty. A Draft (a view with uncommitted changes) may also return a slot whose tasks
  // it has erased.
  virtual std::optional<model::Slot> next_slot(model::ServiceId id,
                                               std::optional<model::Slot> after) const = 0;
  // Visits the slot's tasks. The cost is linear in the slot's tasks, not the service's.
  virtual void each_task_of_slot(model::ServiceId id, model::Slot slot,
                                 const Visit<model::Task>& visit) const = 0;
  // Returns a copy of the slot's task list, so the caller may change a draft while iterating over
  // it.
  std::vector<Row<model::Task>> tasks_of_slot(model::ServiceId id, model::Slot slot) const;
  virtual void each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const = 0;

  Row<model::Node> node(model::NodeId id) const { return get(id); }
  Row<model::Service> service(model::ServiceId id) const { return get(id); }
  Row<model::Task> task(model::TaskId id) const { return get(id); }
  Row<model::Network> network(model::NetworkId id) const { return get(id); }
  Row<model::Config> config(model::ConfigId id) const { return get(id); }

  Row<model::Service> service_by_name(std::string_view name) const {
    return by_name<model::Service>(name);
  }
  Row<model::Network> network_by_name(std::string_view name) const {
    return by_name<model::Network>(name);
  }

  void walk_nodes(model::NodeId from, const Walk<model::Node>& visit) const { walk(from, visit); }
  void walk_tasks(model::TaskId from, const Walk<model::Task>& visit) const { walk(from, visit); }
  void walk_networks(model::NetworkId from, const Walk<model::Network>& visit) const {
    walk(from, visit);
  }

  void each_node(const Visit<model::Node>& visit) const { each<model::Node>(visit); }
  void each_service(const Visit<model::Service>& visit) const { each<model::Service>(visit); }
  void each_task(const Visit<model::Task>& visit) const { each<model::Task>(visit); }
  void each_network(const Visit<model::Network>& visit) const { each<model::Network>(visit); }

  // A service's current spec; null only if the service doesn't exist.
  Row<model::ServiceSpec> spec_of(const model::Service& s) const {
    return spec({s.id, s.spec_version});
  }
  // The spec that a task was created from.
  Row<model::ServiceSpec> spec_of(const model::Task& t) const {
    return spec({t.service, t.spec_version});
  }
  size_t weight_of(const model::Service& s) const { return weight({s.id, s.spec_version}); }
  size_t weight_of(const model::Task& t) const { return weight({t.service, t.spec_version}); }
  size_t weight_of(model::TaskId id) const {
    const Row<model::Task> row = task(id);
    return row ? weight_of(*row) : 1;
  }

 protected:
  template <class T>
  const RowsOf<T>& rows() const {
    return *this;
  }
};

}  // namespace skep::store
