// The interface for planner modules. Each module reconciles one aspect of the cluster.
//
// A module watches row changes in on_task() etc. and keeps derived state, such as which services
// need checking or which tasks have a deadline. In decide() it changes the draft to reconcile its
// aspect. The planner calls all modules in turn until none changes anything, so a module can rely
// on the others to continue its work and never calls them.
//
// All module state is derived from the rows. A new leader starts with new modules, as does a leader
// whose draft was dropped. Not thread-safe, but a module may be destroyed on any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "core/base/ids.hpp"
#include "core/planner/batch.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

template <class T>
using Change = store::Replaced<T>;

class Module {
 public:
  virtual ~Module() = default;

  // The module's name. It is logged if the planner's modules keep changing the draft without end.
  virtual std::string_view name() const = 0;
  // Called first, to build the module's state from the cluster state in `view`. The next decide()
  // then checks everything. start() must not read Task and VolumeClaim objects, because there are
  // too many; the planner passes those to load_task() and load_claim() in portions. By default,
  // start() calls on_network(), on_service() and on_node() for each network, service and node, as
  // if it had just been created.
  virtual void start(const store::View& view);
  virtual void load_task(const store::View&, const store::Row<model::Task>&) {}
  virtual void load_claim(const store::View&, const store::Row<model::VolumeClaim>&) {}
  // Each of these is called when one stored object of its type has changed. The View shows the
  // cluster's state after the change.
  virtual void on_cluster(const store::View&, const Change<model::Cluster>&) {}
  virtual void on_network(const store::View&, const Change<model::Network>&) {}
  virtual void on_node(const store::View&, const Change<model::Node>&) {}
  virtual void on_secret(const store::View&, const Change<model::Secret>&) {}
  virtual void on_service(const store::View&, const Change<model::Service>&) {}
  virtual void on_claim(const store::View&, const Change<model::VolumeClaim>&) {}
  virtual void on_data(const store::View&, const Change<model::Data>&) {}
  virtual void on_operation(const store::View&, const Change<model::Operation>&) {}
  virtual void on_volume(const store::View&, const Change<model::ClusterVolume>&) {}
  virtual void on_task(const store::View&, const Change<model::Task>&) {}
  // Called for every change, after the call above if there is one. It is for a feature's own rows.
  virtual void on_row(const store::View&, const store::RowChange&) {}
  // Writes this module's decisions to `draft`, the uncommitted cluster state, until nothing is left
  // to do or the work budget in `batch` is used up. `now` is the leader's time, for the timestamps
  // in stored objects. Must be cheap when there is nothing to do.
  virtual void decide(store::Draft& draft, model::WallTime now, Batch& batch) = 0;
  // When decide() must run again even if no row changes; nullopt: never.
  virtual std::optional<model::WallTime> next_deadline() const { return std::nullopt; }
};

// How long a freed IP address stays unused. The delay must be positive, so that an address is never
// freed and reused in the same Planner::run(). This value also gives the nodes time to learn that
// the address was freed.
inline constexpr model::Nanoseconds kAddressReuseDelay = std::chrono::milliseconds(100);
// How many unused VolumeClaims (records of which node has a slot's volume) are kept. They take a
// few megabytes. Older unused claims are deleted each time that this many new claims have been
// added.
inline constexpr size_t kUnusedClaimsKept = 10'000;

// These create the planner modules (see each one's source file). `ids` must outlive the module.
std::unique_ptr<Module> make_addresses();
std::unique_ptr<Module> make_volume_attachments(model::IdSource& ids);
std::unique_ptr<Module> make_data_paths();
std::unique_ptr<Module> make_dependencies();
std::unique_ptr<Module> make_deploys(model::IdSource& ids);
std::unique_ptr<Module> make_evictions(model::IdSource& ids);
std::unique_ptr<Module> make_feature_level();
std::unique_ptr<Module> make_log_nodes();
std::unique_ptr<Module> make_node_keys();
std::unique_ptr<Module> make_operations(model::IdSource& ids);
std::unique_ptr<Module> make_placement();
std::unique_ptr<Module> make_placement_groups(model::IdSource& ids);
std::unique_ptr<Module> make_restarts(model::IdSource& ids);
std::unique_ptr<Module> make_root_rotation();
std::unique_ptr<Module> make_schedules(model::FindTimeZone find_zone);
std::unique_ptr<Module> make_services(model::IdSource& ids);
std::unique_ptr<Module> make_updates(model::IdSource& ids);
std::unique_ptr<Module> make_volume_claims(size_t unused_kept = kUnusedClaimsKept);
std::unique_ptr<Module> make_volume_records(model::IdSource& ids);

}  // namespace skep::planner
