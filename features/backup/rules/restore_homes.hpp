// Says which data of the present cluster each entry of a backup stands for, before a restore plans anything.
//
// The first of these that exists is the entry's *home*:
//
//   1. the data that the replicas which held it claim now;
//   2. the data with its id, if a replica claims that;
//   3. the data that its *successors* claim: the services of its stack that have taken its name over from one
//      that no longer mounts it, as after a renaming;
//   4. the data that those replicas claimed last, or else that with its id;
//   5. new data on the node that has those replicas' other volumes;
//   6. whatever has its name on the node on which it was saved.
//
// So a restore fills what services use, even if they have since started on new data. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/data/where.hpp"
#include "features/backup/rules/restore_plan.hpp"

namespace skep::backup {

struct Home {
  model::DataId saved{};          // the entry's data in the backup's state
  data::DataRow row{};            // may be removed; null if the place has no data
  model::NodeId node{};           // may be lost; none unless the entry is local
  std::vector<Holder> holders{};  // the entry's, and the same slots of its successors
};

// The name under which a task with `spec` mounts `mount` on `node`. "" if no task can.
std::string name_on(const model::ServiceMount& mount, const model::ServiceSpec& spec,
                    model::ServiceId service, const model::Node& node);

// The replica's claim on the volume that it holds, or null.
data::ClaimRow claim_of(const store::View& view, const Holder& replica);
// Whether the slot of `claim` still mounts its volume. That of a removed service may do so again.
bool is_in_use(const store::View& view, const model::VolumeClaim& claim);

// Whether `service`, which is one of `view`, had no data in the holder's slot in the state `saved`, and would
// have inherited the holder's, as after a renaming.
bool would_inherit(const store::View& saved, const store::View& view, const model::Service& service,
                   const Holder& holder);

class Homes {
 public:
  // `restore` must outlive this object. Reads all services of the present cluster.
  explicit Homes(const Restore& restore);

  const Home& operator[](size_t entry) const { return homes_.at(entry); }

  // Says why a service of the backup must not be created with `spec`, or else "": another service has since begun
  // to write to its data, or to use other data under a name that they would share. Its replicas' data is on
  // `nodes`; if there are none, they may run anywhere.
  std::string rival_of(const model::ServiceSpec& spec, const std::set<model::NodeId>& nodes) const;

 private:
  // A present service that mounts a name which it didn't mount in the backup, or not for writing.
  struct Newcomer {
    store::Row<model::ServiceSpec> spec;
    model::Mount mount;
    bool had_mount = false;
  };

  std::vector<Holder> successors(const Item& item) const;
  data::DataRow only_claimed(const Item& item, const std::vector<Holder>& successors) const;
  model::NodeId node_of_folder(const Item& item, const std::vector<Holder>& holders) const;
  Home find(const Item& item) const;

  const Restore& restore_;
  std::map<std::string, std::vector<Newcomer>> newcomers_;  // by the name, for a sample task
  std::vector<Home> homes_;
};

}  // namespace skep::backup
