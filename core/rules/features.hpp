// What a feature adds to the core, as a struct of plain functions.
//
// A feature is something that a cluster works without, such as a proxy or backups. It lives in
// features/NAME, and only the list in each program names it. The core calls the functions of the
// features in that list, and otherwise knows nothing of them. All of those functions are as pure as
// the core, and may run on any thread. A feature leaves those that it doesn't need null.
//
// How to add one: docs/internals/architecture.md#adding-a-feature
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::store {
class Draft;
class View;
}  // namespace skep::store
namespace skep::planner {
class Module;
}  // namespace skep::planner
namespace skep::status {
struct Problem;
}

namespace skep::model {

struct Data;
struct GrantKind;
struct Need;
struct Principal;

// A service label that belongs to a feature. store::label_tag() finds the services that have it. A
// change of its value replaces no task: the running ones adopt the new spec.
struct FeatureLabel {
  std::string_view name;     // begins with "skep."
  Role needs = Role::admin;  // the lowest role that may set it
  // Validates a spec that has the label. Errors: invalid.
  Status (*validate)(const ServiceSpec& spec) = nullptr;
  // The TCP ports in the container that must listen before an update lets a task replace another.
  std::set<uint16_t> (*required_ports)(const Labels& service_labels) = nullptr;
  Nanoseconds drain_time{};  // the default of skep.drain-time is at least this long
  // Set for a label *about data*: a mount or a volume may have it too, and the record of a volume
  // keeps it. Validates its value, wherever it stands. Errors: invalid.
  Status (*validate_value)(const std::string& value) = nullptr;
  // Whether this value says that the data matters. The service's binds then tie it to their node,
  // and the records of its volumes outlive their node.
  bool (*guards_data)(const std::string& value) = nullptr;
  // Whether all labels that begin with `name` and a dot belong to it too, unless they have their own
  // FeatureLabel. A spec with any of them counts as having this label.
  bool has_sublabels = false;
  // Whether the service's volumes need snapshots. Its new plain volumes, and those of its placement
  // group, then get kSnapshotVolumeDriver. Its replicas wait for their data, as with skep.volumes=pin.
  bool needs_snapshots = false;
  // The TCP port of the nodes through which the service's clients come. Some firewall must admit them.
  uint16_t entry_port = 0;
  bool may_be_off = false;  // the API drops the label if its value is `off`
};

// A write that only its feature understands. Any manager forwards it to the leader.
struct FeatureRequest {
  std::string feature;  // FeatureRules::name
  std::string data;     // for FeatureRules::apply; may hold secrets
};

// What a feature gets to plan its part of a whole restore into another cluster.
struct RestoreContext {
  const store::View& saved;  // the backup's state
  const store::View& view;   // the present cluster's
  WallTime now;
  // Tells the user, in a sentence, what differs from the backup.
  std::function<void(std::string)> note;
  // If a placement constraint of `service` names a lost node, makes it name the substitute.
  std::function<void(const std::string& service, std::string& constraint)> rewrite_constraint;
};

// Something that must be in place before a whole restore fills any volume, such as a volume's driver.
struct RestorePrerequisite {
  std::string title;                   // "plugin my-disk 1.2.0"
  std::optional<StoredImage> image{};  // of the backup; it is stored first
  FeatureRequest request{};
  // Whether the request has had its effect yet. An error means that it won't.
  std::function<Result<bool>(const store::View&)> is_met{};
  std::string network_driver{};  // one that exists once it is met
};

struct FeatureRules {
  std::string_view name;  // of its check in `skep status`, and in its requests
  std::span<const FeatureLabel> labels{};
  // Checks that a service may get `spec`, when it is created, updated or rolled back. The services
  // in `changing` get new specs in the same request, so their present ones don't count.
  Status (*admit_service)(const store::View& view, const ServiceSpec& spec,
                          const std::set<std::string>& changing) = nullptr;
  // Checks a user's create, update or deploy of services with features' labels, which leads from the state
  // `before` to `after`. Unlike admit_service(), it has no say in a rollback or a restore.
  Status (*vet_change)(const store::View& before, const store::View& after,
                       const Principal& principal) = nullptr;
  // The kind of grant that it adds to those of scopes.hpp.
  const GrantKind* grant_kind = nullptr;
  // Appends what the feature's labels in `spec` use outside its stack, which has the services named
  // `own`. `view` is the whole cluster. The labels may be malformed.
  void (*add_needs)(const store::View& view, const ServiceSpec& spec,
                    const std::set<std::string>& own, std::vector<Need>& needs) = nullptr;
  // Called when a rollback is about to replace the specs `present`, of a service or a stack, with
  // `restored`. Copies what a rollback must not take away, such as a site's password.
  void (*amend_rollback)(std::span<const ServiceSpec> present,
                         std::span<ServiceSpec> restored) = nullptr;
  // Appends sentences for the user who gives a service `spec`. `before` is null for a new service.
  void (*warn)(const ServiceSpec* before, const ServiceSpec& spec,
               std::vector<std::string>& warnings) = nullptr;
  // Creates its planner module, which runs after addresses are allocated and before tasks are
  // placed. `ids` outlives the module.
  std::unique_ptr<planner::Module> (*make_module)(IdSource& ids) = nullptr;
  // Whether the feature can take the task's local volumes to another node. If so, a drain or a shutdown
  // leaves it to the feature to stop the task.
  bool (*moves_data_of)(const store::View& view, const Task& task) = nullptr;
  // Whether it is still taking something off this node, which shuts down. The node waits a minute at most.
  bool (*delays_shutdown)(const store::View& view, NodeId node, WallTime now) = nullptr;
  // For a task that waits for this data's node: how the feature can bring the data to another; or "".
  std::string (*way_to_data)(const store::View& view, const Data& data) = nullptr;
  // Appends what the feature keeps on this node and on no other, for the user who removes the node.
  void (*add_only_there)(const store::View& view, NodeId node,
                         std::set<std::string>& things) = nullptr;
  // Carries out a FeatureRequest on the leader. `data` is untrusted. An error discards the draft.
  Status (*apply)(store::Draft& draft, std::string_view data, IdSource& ids,
                  WallTime now) = nullptr;
  // Its check of `skep status`. Appends to `problems`, and returns the summary; empty hides the check.
  std::string (*assess)(const store::View& view, WallTime now,
                        std::vector<status::Problem>& problems) = nullptr;
  bool is_forecast =
      false;  // that check is left out without a leader, when the rows may be out of date
  // The requests that bring its state from a backup into a new cluster.
  std::vector<FeatureRequest> (*restore)(const RestoreContext& context) = nullptr;
  // The part of that which comes before the volumes, in order. Only what the cluster still lacks.
  std::vector<RestorePrerequisite> (*restore_first)(const RestoreContext& context) = nullptr;
};

// The features of this program. skepd defines this function in daemon/features.cpp. A program that
// doesn't define it gets an empty list, from core/no_features.cpp.
const std::vector<const FeatureRules*>& feature_rules();

// The features' label of this name, or null. For a sublabel such as `skep.a.b`, returns `skep.a`.
const FeatureLabel* find_feature_label(std::string_view name);
// The features' labels that are among `service_labels`.
std::vector<const FeatureLabel*> feature_labels_in(const Labels& service_labels);
// Those of `labels` that are about data (FeatureLabel::validate_value).
Labels data_labels_in(const Labels& labels);
// Validates the labels about data among those of a service, a mount or a volume. Errors: invalid.
Status validate_data_labels(const Labels& labels);
// Whether one of `labels` says that the data matters (FeatureLabel::guards_data).
bool guards_data(const Labels& labels);
// Whether one of a service's labels has FeatureLabel::needs_snapshots.
bool needs_snapshots(const Labels& service_labels);
// Whether any feature says so. See FeatureRules::moves_data_of.
bool moves_with_its_data(const store::View& view, const Task& task);
bool delays_shutdown(const store::View& view, NodeId node, WallTime now);

// Asks each feature whether a service may get `spec`. See FeatureRules::admit_service.
Status features_admit(const store::View& view, const ServiceSpec& spec,
                      const std::set<std::string>& changing = {});
// Lets each feature amend a rollback. See FeatureRules::amend_rollback.
void amend_rollback(std::span<const ServiceSpec> present, std::span<ServiceSpec> restored);
// Hands `request` to its feature. Errors: the feature's; unimplemented if this program lacks it.
Status apply_feature_request(store::Draft& draft, const FeatureRequest& request, IdSource& ids,
                             WallTime now);

}  // namespace skep::model
