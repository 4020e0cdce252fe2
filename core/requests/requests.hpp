// Cluster requests, implemented as changes to a draft.
//
// Each function validates the request against the draft and either applies it or returns an error
// with the draft unchanged. The planner works out the consequences. Error messages match Docker's
// where clients depend on them ("update out of sequence").
//
// The rules: docs/reference/semantics.md#services, docs/reference/semantics.md#task-states
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// The size limit for one stored object (a row). An object can't be split across raft entries, and
// may have to share its entry with related objects. So this limit is well below that of an entry (1
// MiB).
inline constexpr size_t kRowBytesMax = 512 * 1024;
// The limit for each message that a node reports; longer text is truncated.
inline constexpr size_t kReportTextMax = 4096;

// A node's report on one of its tasks.
struct StatusReport {
  model::TaskId task;
  model::TaskStatus status;
};

// The cluster's first transaction: the cluster itself, its first manager, the ingress network.
// Requires: the cluster has a pool and passes model::validate_cluster_networking().
void bootstrap_cluster(store::Draft& draft, model::Cluster cluster, model::Node first_manager,
                       model::NetworkId ingress);

// Creates a service, with a generated name if the spec has none. Like an update, it replaces
// network names with ids, and allocates published ports. Errors: conflict if the name is taken.
// A deploy names the service in `changing`, and checks its placement group after the last change.
Result<model::ServiceId> create_service(store::Draft& draft, model::ServiceSpec spec,
                                        model::IdSource& ids,
                                        const std::set<std::string>& changing = {});
// Stores the service's new spec. A rolling update then replaces the tasks; an update already in
// progress starts over. A later rollback returns to the replaced spec or, if that spec never
// finished rolling out, to the last spec that worked. A job can't be rolled back, and runs again
// instead of being updated. Errors: conflict if the spec has changed since the client read the
// service at `version`; unimplemented if the name or the kind of mode (such as replicated or
// global) would change.
Status update_service(store::Draft& draft, model::ServiceId id, uint64_t version,
                      model::ServiceSpec spec);
// Like update_service(), for a deploy that will also update the services in `changing`. The service
// may take their host names, so that two services can swap them. Its placement group may have
// contradictory constraints until the last change, so the caller must check that group.
Status update_service_among(store::Draft& draft, model::ServiceId id, uint64_t version,
                            model::ServiceSpec spec, const std::set<std::string>& changing);
// Begins a rolling update from the spec `before` to `after`, if one is needed. Call it while
// service.spec_version is still the version of `before`.
void begin_update(model::Service& service, const model::ServiceSpec& before,
                  const model::ServiceSpec& after);
// Blocks the new spec's tasks until the services that the spec depends on are ready. The wait is
// set even if they are ready already; in that case the planner clears `service.wait` before the
// change is committed.
void begin_wait(model::Service& service, const model::ServiceSpec& spec);
// Checks that all managers run a version of skep that supports every setting in `spec`. Errors:
// those of needs_level().
Status spec_is_readable(const store::View& view, const model::ServiceSpec& spec);
// Swaps the current and previous specs. Errors: invalid (a job), and those of update::roll_back().
Status rollback_service(store::Draft& draft, model::ServiceId id, uint64_t version);
Status remove_service(store::Draft& draft, model::ServiceId id);

// Replaces a node's spec. Refuses to demote the last manager, but doesn't check that a demotion
// leaves a quorum.
Status update_node(store::Draft& draft, model::NodeId id, uint64_t version, model::NodeSpec spec);
// Demotes a manager that is leaving permanently. No-op for a worker.
Status demote_node(store::Draft& draft, model::NodeId id);
// Removes the node, and blocklists its certificate until that expires. Also drops blocklist entries
// that have expired by `now`. A Ready node requires `force`; a manager must be demoted first.
Status remove_node(store::Draft& draft, model::NodeId id, bool force, model::WallTime now);

// Keys, certificates and tokens that the caller created for a new cluster spec.
struct TrustChange {
  std::optional<std::string> worker_token;  // replaces the current one
  std::optional<std::string> manager_token;
  std::optional<model::RootRotation> rotation;
  std::string cross_signed_by;  // the root that signed rotation->cross_signed_pem
  // The managers' new unlock key. Required when autolock is turned on, and ignored while it is off.
  std::optional<std::string> unlock_key;
};
Status update_cluster(store::Draft& draft, uint64_t version, model::ClusterSpec spec,
                      const TrustChange& change = {});

// The size limit for a node's report of the root certificates that it trusts. It has ample room for
// two, as during a root rotation. Larger reports are rejected.
inline constexpr size_t kTrustBytesMax = 64 * 1024;

// Adds a node that got its certificate from `issuer`. Its state is UNKNOWN until its session opens.
void admit_node(store::Draft& draft, model::NodeId id, model::NodeRole role,
                model::NodeAvailability availability, model::WallTime certificate_expires_at,
                model::Issuer issuer = {}, std::string key_digest = {});
// Marks the node READY when its session opens, and stores its description. If `trust` has no root
// certificates, it counts as not reported, and the node's stored NodeTrust stays unchanged. Fails
// with not_found if the node was removed.
Status node_ready(store::Draft& draft, model::NodeId id, const model::NodeDescription& description,
                  std::string address, const model::NodeTrust& trust = {});
// Records a change in the description during a session. The node's state stays as it is.
Status node_describes(store::Draft& draft, model::NodeId id,
                      const model::NodeDescription& description);
// Records a change in the node's trusted roots or certificate issuer.
Status node_trusts(store::Draft& draft, model::NodeId id, const model::NodeTrust& trust);
// Records the key and expiry of a node's renewed certificate. If the node is removed later, it
// stays blocked until that expiry. Errors: not_found if it was removed during the renewal.
Status node_renewed(store::Draft& draft, model::NodeId id, model::WallTime certificate_expires_at,
                    std::string key_digest = {});
// Records that the node's skepd has shut down cleanly, so that this leader and any later leader
// count the node as alive until `until`. Does nothing for an unknown node.
void node_away(store::Draft& draft, model::NodeId id, model::WallTime until);
// Records that a manager waits for its unlock key, and still runs the tasks `running`. It then gets
// no new tasks. On success the caller renews the node's lease. Errors: not_found; precondition if
// the node is down, has been locked for ten minutes, or has a task that has failed or must start or
// stop. A locked node can't deal with such a task, so its lease must end.
Status node_locked(store::Draft& draft, model::NodeId id, const std::set<model::TaskId>& running,
                   model::WallTime now);
// Marks the node DOWN because its heartbeats timed out at `now`. The node may still be running its
// tasks, so tasks that store data are replaced only after a grace period in which the node can
// return. If `away_until` is set, no task is replaced before that time. Does nothing if the node is
// unknown or already down.
void node_silent(store::Draft& draft, model::NodeId id, model::WallTime now,
                 model::WallTime away_until = {});
// Marks the node DOWN, as node_silent() does. Use it for a node that may be rebooting, but couldn't
// announce that because the cluster had no leader. Its tasks that have volumes are replaced only
// after kRebootGraceDefault, which gives the machine time to boot.
void node_silent_since_shutdown(store::Draft& draft, model::NodeId id, model::WallTime now,
                                model::WallTime away_until = {});
// Marks the node DOWN because it left the cluster. Its tasks are replaced at once.
void node_left(store::Draft& draft, model::NodeId id);

// Applies reports that change something. Ignores a report if the task is gone or not on this node,
// or if the state moves backwards or is not one that nodes may report.
void report_status(store::Draft& draft, model::NodeId node,
                   const std::vector<StatusReport>& reports, model::WallTime now);

}  // namespace skep::requests
