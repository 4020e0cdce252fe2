// The cluster's object types, as plain values.
//
// A *spec* is what a user requested, a *status* is what was observed, and *desired* is the state
// that the managers want a task in. Every object has a Meta, whose version is the raft index of its
// last change. Updates must supply that version (optimistic concurrency, as in Docker's API).
//
// Rows in the store are immutable and shared by pointer; a change creates a new row. A service's
// specs are separate rows, keyed by (service, spec_version), because thousands of tasks point to
// one. Defaults are Docker's. They are filled in when a spec is created, so a stored spec is
// complete.
//
// The rules: docs/reference/semantics.md#task-states
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/base/address.hpp"
#include "core/base/ids.hpp"
#include "core/base/schedule.hpp"
#include "core/base/time.hpp"
#include "core/model/backups.hpp"
#include "core/model/data_use.hpp"
#include "core/model/feature_level.hpp"
#include "core/model/floating_address.hpp"
#include "core/model/https_settings.hpp"
#include "core/model/label_settings.hpp"
#include "core/model/mount_spec.hpp"
#include "core/model/node_description.hpp"
#include "core/model/notifications.hpp"
#include "core/model/ports.hpp"
#include "core/model/principal.hpp"
#include "core/model/releases.hpp"
#include "core/model/rollout.hpp"
#include "core/model/spec_parts.hpp"
#include "core/model/stored_image.hpp"
#include "core/model/task_conditions.hpp"

namespace skep::model {

// The value of a label or an option; empty if it isn't set.
std::string label_value(const Labels& labels, std::string_view name);

struct Meta {
  uint64_t version = 0;  // raft index of the last change
  // The value that `version` had when the spec last changed; later changes affected only the
  // status. Zero stands for the current `version`.
  uint64_t same_spec_since = 0;
  WallTime created_at;
  WallTime updated_at;
  bool operator==(const Meta&) const = default;

  uint64_t spec_since() const { return same_spec_since != 0 ? same_spec_since : version; }
  // Whether a client that read this object at version `read` has seen the object's current spec. If
  // `version` is 0, the object isn't committed yet, so no client has seen it.
  bool has_spec_of(uint64_t read) const {
    return version != 0 && spec_since() <= read && read <= version;
  }
};

// An address that the allocator gave to a task or a service.
struct NetworkAddress {
  NetworkId network;
  Cidr address;
  bool operator==(const NetworkAddress&) const = default;
};

// --- cluster

struct ClusterSpec {
  std::string name = "default";
  Labels labels;
  int64_t task_history_limit = 5;                          // per slot; negative keeps all
  Nanoseconds heartbeat_period = std::chrono::seconds(1);  // a node's lease is three periods
  Nanoseconds node_cert_expiry = std::chrono::hours(24 * 90);
  uint64_t snapshot_interval = 10'000;  // entries
  uint64_t log_entries_for_slow_followers = 500;
  std::string default_log_driver;
  uint64_t force_rotate = 0;        // changing it requests a new root of trust
  bool auto_lock_managers = false;  // managers wait for the unlock key at startup
  std::map<std::string, std::string> default_log_options{};
  // Whether all traffic between nodes is encrypted (encryption.hpp). Absent in an update:
  // unchanged.
  std::optional<bool> encrypt_networks{};
  uint64_t network_key_generation = 0;  // raising it gives every node a new key; it never falls
  // If true, the cluster doesn't raise its feature level, and so stores nothing that only a newer
  // skep understands. Upgraded managers can then still be downgraded. If an update omits this
  // field, the stored value is kept.
  std::optional<bool> hold_feature_level{};
  // The TCP port on which every node serves its metrics; 0: none. Absent in an update: unchanged.
  std::optional<uint64_t> metrics_port{};
  // Whether the leader looks for newer images each day. Absent: it does, or in an update: unchanged.
  std::optional<bool> checks_images{};
  bool operator==(const ClusterSpec&) const = default;
};

// A certificate's issuer, as in Docker's TLSInfo: the raw DER of its name and key. A root and its
// cross-signed certificate are the same issuer.
struct Issuer {
  std::string subject_der;
  std::string public_key_der;  // SubjectPublicKeyInfo
  bool operator==(const Issuer&) const = default;
};

// The root CA that will replace the cluster's current one (core/identity/rotation.hpp).
struct RootRotation {
  std::string certificate_pem;
  std::string key_pem;           // as secret as the current root's
  std::string cross_signed_pem;  // its name and key, signed by the current root
  Issuer issuer;                 // the issuer named in certificates it signs
  std::string worker_token;      // the join tokens after the rotation, with the new root's digest
  std::string manager_token;
  bool operator==(const RootRotation&) const = default;
};

// Someone who may use the API over TCP (core/requests/user_requests.hpp).
struct User {
  std::string name;
  Role role = Role::read;
  std::string certificate_digest;  // SHA-256 of its one certificate, as raw bytes
  WallTime created_at;
  UserScope scope{};      // without stacks, the role holds for the whole cluster
  std::string address{};  // a further host name or IP address at which the user reaches a manager
  bool operator==(const User&) const = default;
};

struct Cluster {
  ClusterId id;
  Meta meta;
  ClusterSpec spec;
  std::string ca_certificate_pem;
  std::string ca_key_pem;  // of the cluster's root: as secret as the log itself
  std::string worker_token;
  std::string manager_token;
  std::vector<std::string> address_pools = {"10.0.0.0/8"};
  uint32_t subnet_size = 24;
  uint64_t last_raft_id = 0;       // last one assigned to a manager; ids are never reused
  uint32_t data_path_port = 4789;  // UDP, for overlays; published ports are tunnelled on port + 1
  // The last allocated values. Allocation continues from here, which delays reuse. 0: none.
  Ipv4 last_subnet;
  uint32_t last_vxlan_id = 0;
  uint16_t last_published_port = 0;
  std::optional<RootRotation> root_rotation;
  // The secret key with which managers encrypt their disks. Empty if and only if autolock is off.
  std::string unlock_key;
  // Says which stored fields and settings all managers understand, even if they run different skep
  // versions. Nothing that needs a higher level is written to the store. Initialized by
  // requests::bootstrap_cluster().
  FeatureLevel feature_level = FeatureLevel::base;
  std::vector<User> users{};  // oldest first
  // The CA for the users' and TCP listeners' certificates. Empty if and only if there are no users.
  std::string user_root_pem{};
  std::string user_root_key_pem{};    // secret
  std::vector<StoredImage> images{};  // oldest first
  HttpsSettings https{};
  HttpsKeys https_keys{};
  HttpsCredentials https_credentials{};
  std::vector<std::string>
      failing_sites{};  // services whose last requests via the proxy all failed
  std::vector<FailingService> failing_services{};  // by name
  ImageCheck image_check{};
  Backups backups{};
  Notifications notifications{};
  std::vector<InstalledPlugin> plugins{};    // sorted by name
  std::vector<FloatingAddress> addresses{};  // sorted by name
  bool operator==(const Cluster&) const = default;
};

// --- node

enum class NodeRole : uint8_t { worker, manager };
enum class NodeAvailability : uint8_t { active, pause, drain };
enum class NodeState : uint8_t { unknown, down, ready, disconnected };

struct NodeSpec {
  std::string name;
  Labels labels;
  NodeRole role = NodeRole::worker;
  NodeAvailability availability = NodeAvailability::active;
  // The SSH address at which `skep machine` logs in to the node: [USER@]HOST[:PORT]. An update that
  // leaves it empty keeps the old value, because Docker's client drops the fields that it doesn't
  // know.
  std::string ssh_target{};
  bool operator==(const NodeSpec&) const = default;
};

struct NodeStatus {
  NodeState state = NodeState::unknown;
  std::string message;
  std::string address;  // as the managers see it
  // The node is expected back by this time. Set if its daemon shut down cleanly, or if it went down
  // together with nearly all other nodes. Zero: not set.
  WallTime away_until;
  // When the leader marked the node as down for missing its heartbeats, by the leader's clock. Zero
  // if the node isn't down, or if it has left the cluster.
  WallTime down_since;
  // The node is down, and has been silent since a shutdown of managers left the cluster without a
  // leader. It may have shut down too, when there was no leader to tell.
  bool may_be_rebooting = false;
  // The node is a manager that waits for its unlock key. It stays ready until `away_until` at most.
  bool locked = false;
  bool operator==(const NodeStatus&) const = default;
};

enum class Reachability : uint8_t { unknown, unreachable, reachable };

struct ManagerStatus {
  uint64_t raft_id = 0;
  std::string address;                                // host:port
  Reachability reachability = Reachability::unknown;  // as the leader sees it
  bool operator==(const ManagerStatus&) const = default;
};

// A node's report of its root CAs and its certificate. The strings are empty until it reports.
struct NodeTrust {
  std::string roots_pem;     // the roots it trusts, as concatenated PEM
  Issuer issuer;             // of its own certificate
  std::string key_digest{};  // of the public key in that certificate
  bool operator==(const NodeTrust&) const = default;
};

// A standalone container's endpoint in an attachable overlay.
//
// The container's node requests it. The leader gives it an address and stores it in the node's row.
// The managers know nothing else about such a container (docs/internals/networks.md#sandboxes).
struct OverlayEndpoint {
  std::string container;  // id
  NetworkId network;
  std::vector<std::string> names;  // in DNS; at least one
  Ipv4 asked = {};                 // the address that it needs; none: any
  // Set by the leader. If nodes chose the id, one could overwrite another's entry in the list of
  // endpoints that the leader sends to nodes.
  TaskId id = {};
  Cidr address = {};  // none: `asked` is taken, or the network is full
  bool operator==(const OverlayEndpoint&) const = default;
};

struct Node {
  NodeId id;
  Meta meta;
  NodeSpec spec;
  NodeDescription description;
  NodeStatus status;
  // The role that the node's certificate should carry; the node renews a certificate that differs.
  // It follows spec.role, the administrator's setting: at once on a promotion, but on a demotion
  // only after the node has left the raft group.
  NodeRole role = NodeRole::worker;
  std::optional<ManagerStatus> manager;
  WallTime certificate_expires_at;
  NodeTrust trust;
  // The endpoints of the node's standalone containers in overlays; empty while the node is down.
  std::vector<OverlayEndpoint> overlay_endpoints{};
  Ipv4 data_path{};  // description.data_path, if the leader has granted it
  // The node's WireGuard key and its address inside the encrypted tunnel. Both are unset until the
  // node reports a key (core/planner/node_keys.cpp).
  std::string public_key{};
  Ipv4 inner_address{};
  // The digest of the key in the last certificate issued to the node in a renewal. When the node
  // reports that it has stored that certificate, `trust.key_digest` gets the same value.
  std::string issued_key_digest{};
  // It shuts down, and should stay up until a feature has taken something off it (FeatureRules::delays_shutdown).
  bool is_handing_over = false;
  bool operator==(const Node&) const = default;

  bool is_ready() const { return status.state == NodeState::ready; }
  bool is_down() const { return status.state == NodeState::down; }
  // Whether the node has left the cluster by itself, as opposed to falling silent.
  bool has_left() const { return is_down() && !status.down_since; }
  std::string shown_name() const {
    return description.hostname.empty() ? id.str() : description.hostname;
  }
  bool is_drained() const { return spec.availability == NodeAvailability::drain; }
  bool is_shutting_down() const { return description.shutting_down; }
};

// A node that was removed. Its certificate is rejected until it would have expired anyway.
//
// Each has a row of its own, since a cluster of short-lived machines removes thousands.
using RemovedNodeId = Id<struct RemovedNodeTag>;

struct RemovedNode {
  RemovedNodeId id;  // has the bits of the node's id
  Meta meta;
  WallTime until;
  bool operator==(const RemovedNode&) const = default;
};

// --- service

struct ContainerSpec {
  std::string image;
  std::vector<std::string> command;  // replaces the image's entrypoint
  std::vector<std::string> args;     // replaces the image's cmd
  std::vector<std::string> env;      // "K=V"
  std::string working_dir;
  std::string user;
  std::vector<std::string> groups;
  std::string hostname;
  Labels labels;
  bool tty = false;
  bool stdin_open = false;
  bool read_only = false;
  std::optional<bool> init;
  std::string stop_signal;                       // empty: the image's, else SIGTERM
  std::optional<Nanoseconds> stop_grace_period;  // absent: 10 s
  std::vector<std::string> hosts;                // "IP name", /etc/hosts order
  std::optional<DnsConfig> dns;
  std::map<std::string, std::string> sysctls;
  std::vector<std::string> capability_add;
  std::vector<std::string> capability_drop;
  std::vector<Ulimit> ulimits;
  std::string isolation;  // kept for round trips; only "" and "default" are accepted
  int64_t oom_score_adj = 0;
  std::vector<Mount> mounts;
  Privileges privileges;
  std::optional<HealthCheck> health_check;  // absent: the image's
  std::vector<FileReference> configs;
  std::vector<FileReference> secrets;
  // Swap beyond the memory limit. -1: unlimited; absent: as much as the limit.
  std::optional<int64_t> swap_bytes{};
  std::optional<int64_t> swappiness{};  // 0 to 100; -1 or absent: the node's
  // A service sets `devices`, `privileged` and `host_pid` through labels (host_grants.hpp).
  std::vector<Device> devices{};
  bool privileged = false;  // all capabilities and devices, and no confinement
  bool host_pid = false;    // it is in the node's PID namespace
  // Only a standalone container has these three. Zero or empty: not set.
  int64_t cpu_shares = 0;                // its weight when processors are scarce; 1024 is usual
  std::string cpuset_cpus{};             // the processors that it may use: "0-2,5"
  int64_t memory_reservation_bytes = 0;  // what it should keep when memory is scarce
  // Turns off the checks that keep the container from using other containers' addresses on its
  // overlays and user-defined bridges, so that it can act as a router. Set by the label
  // skep.router.
  bool router = false;
  bool operator==(const ContainerSpec&) const = default;
};

struct Placement {
  std::vector<std::string> constraints;  // "key==value", "key!=value"
  std::vector<std::string> spread_over;  // label keys, outermost first
  uint64_t max_replicas_per_node = 0;    // 0: no limit
  std::vector<Platform> platforms;       // of the image; empty: any
  bool operator==(const Placement&) const = default;
};

// A network that a service's tasks join.
struct NetworkAttachment {
  // The network's id, "host" or "bridge". A request may also use a name or an id prefix.
  std::string target;
  std::vector<std::string> aliases;                 // extra names for the service on this network
  std::map<std::string, std::string> options = {};  // of the interface; see network_attachments.hpp
  // Whether the network is internal. Copied from the network when the spec is stored, so that the
  // spec alone tells whether a task may connect to the outside. Not shown in the API.
  bool internal = false;
  // The fixed IP address that the user asked for; if unset, any address will do. For a service, it
  // is copied from the option kAddressOption when the spec is stored.
  Ipv4 address = {};
  bool operator==(const NetworkAttachment&) const = default;
};

// Describes what a task runs. Docker calls it the task template.
struct TaskSpec {
  ContainerSpec container;
  std::optional<Resources> limits;
  std::optional<Resources> reservations;
  std::optional<RestartPolicy> restart;  // absent: defaults
  std::optional<Placement> placement;
  std::optional<LogDriver> log_driver;
  // If this task template names no log driver, this holds the cluster's default log driver from the
  // time the template was stored. The API sets it, but never shows it to clients.
  std::optional<LogDriver> cluster_log_driver{};
  std::vector<NetworkAttachment> networks;
  uint64_t force_update = 0;
  std::string runtime;        // "" or "container"
  std::string registry_auth;  // base64url JSON as the client sent it; never shown
  // If set, a bind mount of Docker's socket or data folder mounts that host path as written.
  // Otherwise it is redirected to skep's own socket or folder (docker_paths.hpp). Set by the API,
  // never shown to clients.
  bool binds_host_paths = false;
  bool reads_api_only = false;  // a bound API socket has the role `read`; also set by the API
  // The service's ports that are published in host mode. They belong to each task's definition, so
  // the leader copies them into this task template (host_ports_of() in networks.hpp). The API never
  // shows this field.
  std::vector<PortConfig> host_ports = {};
  // The clients that may connect to `host_ports` (allowed_clients.hpp). If empty, all clients may.
  // The leader sets this field, and the API never shows it.
  std::vector<std::string> allowed_clients = {};
  // The name of the service in whose network namespace the task runs; empty if it has its own. The
  // leader copies it from kNetworkOfLabel (networks.hpp), and the API never shows this field.
  std::string network_of{};
  // If not 0, the task *reloads*: a change of its configs, secrets or networks doesn't replace it.
  // Its node applies the change to the running container, and sends it the signal with this number.
  // All its files are in /run/secrets, and it runs even if it can't join some of its networks. Only
  // skep's own services have this (docs/internals/https.md#the-proxy).
  uint32_t reload_signal = 0;
  // The volumes that a user with a scope has added. The managers don't know all volumes of all nodes,
  // so a node refuses to mount one of these if it has it from elsewhere. Set by the API, never shown.
  std::vector<std::string> guarded_volumes{};
  // A read-only bind of the API's socket only reads, and a cloud's metadata service is closed unless the
  // service asks for it. The API sets this whenever the tasks are replaced anyway, so an upgrade takes
  // nothing from those that run.
  bool confined = false;
  bool operator==(const TaskSpec&) const = default;

  bool reloads() const { return reload_signal != 0; }
};

enum class UpdateFailureAction : uint8_t { pause, proceed, rollback };
enum class UpdateOrder : uint8_t { stop_first, start_first };

struct UpdateConfig {
  uint64_t parallelism = 1;  // 0: all at once
  Nanoseconds delay{0};
  UpdateFailureAction failure_action = UpdateFailureAction::pause;
  Nanoseconds monitor = std::chrono::seconds(5);
  double max_failure_ratio = 0;
  UpdateOrder order = UpdateOrder::stop_first;
  bool operator==(const UpdateConfig&) const = default;
};

enum class EndpointMode : uint8_t { vip, dnsrr };

struct EndpointSpec {
  EndpointMode mode = EndpointMode::vip;
  std::vector<PortConfig> ports;
  bool operator==(const EndpointSpec&) const = default;
};

// A fixed number of tasks that keep running.
struct Replicated {
  uint64_t replicas = 1;
  bool operator==(const Replicated&) const = default;
};

// The mode of a service that keeps one task running on every node that meets its constraints.
struct Global {
  bool operator==(const Global&) const = default;
};

// Tasks that run until a number of them have exited with code 0.
struct ReplicatedJob {
  uint64_t max_concurrent = 1;  // 0: no limit
  uint64_t total_completions = 1;
  bool operator==(const ReplicatedJob&) const = default;
};

// A task that runs to completion on every node that meets the constraints.
struct GlobalJob {
  bool operator==(const GlobalJob&) const = default;
};

// A service's mode, which decides its slots (core/orchestrator/modes.hpp). An update may change a
// mode's numbers, such as the replica count, but not switch to another mode.
using Mode = std::variant<Replicated, Global, ReplicatedJob, GlobalJob>;

struct ServiceSpec {
  std::string name;
  Labels labels;
  TaskSpec task;
  Mode mode;
  std::optional<UpdateConfig> update;
  std::optional<UpdateConfig> rollback;
  std::optional<EndpointSpec> endpoint;
  // Remembers which fields the client's JSON left empty or omitted, so that the API can return them
  // in the same form, and skep can tell a choice from a default. Maps a JSON pointer to the value given, as in
  // {"/UpdateConfig/Delay", "0"}. An omitted field has the value "null".
  std::map<std::string, std::string> as_given;
  LabelSettings settings{};  // parsed from `labels`; not yet set in a client's request
  std::string owner{};       // see "Owners" in stack.hpp
  // Each node's firewall decides who reaches the published ports. The API sets this whenever the ports
  // change or the tasks are replaced, so an upgrade closes none.
  bool heeds_firewall = false;
  bool operator==(const ServiceSpec&) const = default;
};

// A job's current run.
struct JobStatus {
  uint64_t iteration = 0;   // the spec version that began it; older tasks belong to earlier runs
  WallTime last_execution;  // when it began, by the leader's clock
  bool skipped = false;     // the run has no tasks: a rollback or an import stored the spec
  // The rest is for scheduled jobs. `schedule` is present if and only if the spec has one.
  std::optional<ScheduleState> schedule{};
  bool idle = false;      // the run has ended, or none has begun; no task is created until the next
  uint64_t runs = 0;      // how many spec versions are only copies, made to begin a run
  std::string failure{};  // why the last run that has ended failed; empty if it didn't
  std::string schedule_error{};  // why the leader can't follow the schedule
  bool operator==(const JobStatus&) const = default;
};

// A node that keeps the logs of tasks that have left a service's history.
struct LogNode {
  NodeId node;
  WallTime until;  // by then, the node has deleted them
  bool operator==(const LogNode&) const = default;
};

struct Service {
  ServiceId id;
  Meta meta;
  std::string name;                    // copied from the spec, so name lookups need no spec row
  uint64_t spec_version = 1;           // incremented on each spec change
  uint64_t previous_spec_version = 0;  // what a rollback returns to; 0: none
  // The current or most recent rollout: an update, a rollback or a rebalance. A spec change that
  // needs no new tasks clears this field, unless an earlier rollout is still unfinished.
  std::optional<Rollout> rollout;
  // What the leader has allocated: a port number for each ingress port, and a virtual IP on each
  // overlay unless the endpoint mode is dnsrr.
  std::vector<PortConfig> ports;
  std::vector<NetworkAddress> virtual_ips;
  std::optional<JobStatus> job;          // present if and only if the mode is one of the two jobs
  std::optional<DependencyWait> wait{};  // blocks the tasks of the current spec
  std::vector<LogNode> log_nodes{};      // see core/planner/log_nodes.cpp
  bool operator==(const Service&) const = default;

  bool is_scheduled() const { return job && job->schedule; }
  // Whether this is a job that gets no new tasks until its next run.
  bool is_dormant() const { return job && (job->skipped || job->idle); }
};

// Identifies one stored version of a service's spec.
struct SpecKey {
  ServiceId service;
  uint64_t version = 0;
  auto operator<=>(const SpecKey&) const = default;
};

// --- task

// SwarmKit's values, compared by number; the gaps leave room for further states.
enum class TaskState : uint16_t {
  fresh = 0,  // "new" in the API
  pending = 64,
  assigned = 192,
  accepted = 256,
  preparing = 320,
  ready = 384,
  starting = 448,
  running = 512,
  complete = 576,
  shutdown = 640,
  failed = 704,
  rejected = 768,
  remove = 800,
  orphaned = 832,
};

// "new", "pending", ... "orphaned".
std::string_view task_state_name(TaskState state);
std::optional<TaskState> parse_task_state(std::string_view name);

struct ContainerStatus {
  std::string container_id;  // 64 hex
  int64_t pid = 0;
  int64_t exit_code = 0;
  bool operator==(const ContainerStatus&) const = default;
};

struct TaskStatus {
  TaskState state = TaskState::fresh;
  WallTime timestamp;   // the reporter's
  WallTime applied_at;  // leader's time of the last state change; preferred for ordering
  std::string message;
  Conditions conditions{};
  std::optional<ContainerStatus> container;
  // The task's address on its node's local bridge, to which published ports are forwarded. If it is
  // unset, published ports can't reach the task.
  Ipv4 local_address;
  // True while the task's network interfaces exist, or may exist, on its node. Until the node
  // clears this flag, even a terminated task stays in the store and keeps its IP addresses and
  // endpoints.
  bool reserves_addresses = false;
  // The node found that the task's writable binds are all files or sockets, and none is a folder.
  bool binds_files_only = false;
  // The task has a health check, its own or its image's. It gets no traffic while it is starting.
  bool health_checked = false;
  // The task's host-mode ports, with their actual port numbers. Stale once the task has ended.
  std::vector<PortConfig> host_ports = {};
  // The task's volumes and binds whose data is stored outside its node (local_volumes.hpp). The
  // node reports them, because the spec doesn't show where an existing volume keeps its data.
  std::vector<std::string> nonlocal_volumes = {};
  // The task's local anonymous volumes that pass to its slot's next task (local_volumes.hpp).
  std::vector<std::string> anonymous_volumes = {};
  // The task's observed folders (project_folders.hpp) and anonymous volumes to which it hadn't written when
  // its node last looked. The node looks only while the task is running, and once more after its end.
  std::vector<std::string> unwritten_folders = {};
  // The leader or the task's own node told the task to stop, because that node is shutting down,
  // or because the task whose network it shares (TaskSpec::network_of) is ending.
  // The task gets no new connections, and its end counts neither as a failure nor as a restart
  // attempt.
  bool interrupted = false;
  // For a task that reloads (TaskSpec::reload_signal): the spec version that its program has read.
  uint64_t reloaded_version = 0;
  // An unwritten anonymous volume has files from the task's image, so no task of another image can share it.
  bool has_image_files = false;
  // The TCP ports on which others can reach it, ascending (core/rules/serving.hpp). Its node looks from when it
  // runs, ever less often. They stay after its end.
  std::vector<uint16_t> listening_ports = {};
  bool operator==(const TaskStatus&) const = default;

  // The text of Docker's `Err`. It is for people: a decision reads `conditions`.
  std::string error() const { return conditions.error(); }
  // Whether the task's health check has failed, and its node is stopping it.
  bool is_unhealthy() const { return conditions.has(ConditionKind::unhealthy); }
};

// Identifies one replica of a service: by a number or, in the global modes, by a node.
struct Slot {
  // Slots are numbered from 1, but from 0 in a job, as Docker's clients expect.
  Slot(uint64_t slot_number = 0) : number(slot_number) {}
  // A slot of a global service or job. Its tasks are *pinned*: they can run on this node only.
  Slot(NodeId slot_node) : node(slot_node) {}

  uint64_t number = 0;
  NodeId node;  // none: the slot is a number
  auto operator<=>(const Slot&) const = default;

  // The slot as text: its number, such as "3", or the node's id in the global modes.
  std::string str() const { return node ? node.str() : std::to_string(number); }
};

// Why a task was created. Neither flag is set for a new replica's first task. Both are set if a
// rebalance created the task, or if a restart created it and a rolling update then took it over as
// the replica's new task.
struct MadeFor {
  // A rollout (an update, rollback or rebalance) created this task, or took it over instead of
  // creating one. If the task fails, that counts as a failure of the rollout.
  bool rollout = false;
  // The task runs a spec that has been started before. Such a task doesn't wait for the services
  // that it depends on, and uses an image that the node already has without asking the registry.
  bool restart = false;
  bool operator==(const MadeFor&) const = default;
};

// Why the managers are stopping a task, or are about to. Each flag can be cleared independently.
struct StopsFor {
  // Set if a rebalance will move the task to another node. The task then counts as outdated, as in
  // a rolling update. Cleared if the rebalance ends before it has moved the task.
  bool rebalance = false;
  // The task is being replaced, and stops once its replacement is ready to take over. The scheduler
  // no longer counts the task towards its node's load, but keeps its resources reserved until it
  // terminates. The flag is cleared if the service goes back to the spec that this task runs.
  bool successor = false;
  // The task was told to stop because its node is down. If the node returns before a replacement
  // has taken over, the stop is withdrawn.
  bool lost_node = false;
  bool operator==(const StopsFor&) const = default;
};

struct Task {
  TaskId id;
  Meta meta;
  ServiceId service;
  std::string service_name;
  Slot slot;
  uint64_t spec_version = 0;  // its spec is the row (service, spec_version)
  NodeId node;                // none until placed
  TaskState desired = TaskState::running;
  TaskStatus status;
  // The end of the restart delay: the time at which `desired` changes from READY to RUNNING. Zero
  // if the task has no delay to wait for. Once `desired` is RUNNING, the time of that change.
  WallTime start_at;
  // The id of the predecessor for which this task waits in READY; unset if there is none. This task
  // starts when the predecessor has terminated, or has failed to stop within its stop grace period
  // (at least a minute). That time limit applies only once the managers have told the predecessor
  // to stop.
  TaskId start_after;
  MadeFor made_for;
  StopsFor stops_for;
  // The task's IP address in each of its overlays, in the order of the spec's networks. They are
  // allocated before the task gets a node, and removed from this list when they are freed.
  std::vector<NetworkAddress> addresses;
  std::vector<GenericResource> generic_resources{};  // its node's units, assigned at placement
  std::vector<TaskVolume> volumes{};                 // its cluster volumes; set at placement
  bool gave_up = false;                              // its restart policy allowed no successor
  // The task's local volumes whose current data should already be on the task's node, as far as the
  // managers know. Set when the task is placed on a node.
  std::vector<std::string> expected_volumes{};
  // Whether the task waits if one of `expected_volumes` is missing. Set if the task was placed on a
  // replacement machine: a new node with the host name of the node that had the volumes.
  bool awaits_expected_volumes = false;
  // Set if the slot's previous task was interrupted by its node's shutdown and kept data on that
  // node. This task then waits for that node to boot again.
  NodeId returns_to{};
  // The task has failed, and didn't just repeat the failure of its predecessor. Its log is the one
  // most likely to have the cause, so the history keeps it while the failures go on.
  bool is_first_failure = false;
  // The driver for the plain volumes that the task creates, if its node can use that one. Empty: local.
  std::string volume_driver{};
  std::vector<DataUse> data{};  // one for each of its local volumes; set at placement
  // An operation on its data has stopped the slot's previous task on this node. The node keeps its room for
  // this task, and takes it even if it is paused or its disk is full.
  NodeId resumes_on{};
  // Its anonymous volumes pass to the slot's next task once it has written to them. Set at placement.
  bool observes_volumes = false;
  // Its bound paths that some node has on a network file system. Set at placement.
  std::vector<std::string> expected_shares{};
  // Where the slot's previous task listened. Without a health check, this one is ready when it listens there too.
  std::vector<uint16_t> former_ports{};
  // Where it must listen, because a published port or a site that answered before leads there.
  std::vector<uint16_t> served_ports{};
  bool is_fenced =
      false;  // it can't write any more, by the word of its witnesses or of a person (fence.hpp)
  bool operator==(const Task&) const = default;

  // Whether the managers want the task to run, now or later. A wanted task may already have ended.
  bool wanted() const { return desired <= TaskState::running; }
  bool ended() const { return status.state > TaskState::running; }
};

// "web.1.TASKID" or "web.NODEID.TASKID": the task's container name, as in Docker.
std::string task_name(const Task& task);

// --- network

// One subnet of a network. The members mean the same as in NetworkSpec.
struct Subnet {
  Cidr subnet;
  Cidr ip_range = {};
  Ipv4 gateway = {};
  Labels auxiliary = {};
  bool operator==(const Subnet&) const = default;
};

// The default driver of a cluster's networks. Each node's configuration says which plugin it is.
inline constexpr const char* kOverlayDriver = "overlay";

// Whether a cluster network's driver is told about the endpoints on other nodes
// (sdk/include/skep/network.h).
enum class NetworkScope : uint8_t {
  global,  // it is told their endpoints, as an overlay is; services have virtual IPs
  swarm,   // nothing, as with macvlan; a service's name resolves to its tasks
};

// The user's settings for a network. Immutable. subnets_of() lists its subnets.
struct NetworkSpec {
  std::string name;
  std::string driver = kOverlayDriver;
  Labels labels;
  std::map<std::string, std::string> options;  // for the driver
  bool attachable = false;
  Cidr subnet;            // none: the next free one in the cluster's pools
  Cidr ip_range;          // the part of the subnet that addresses come from; none: all of it
  Ipv4 gateway;           // none: the subnet's first host
  Labels auxiliary = {};  // addresses in the subnet that are never allocated, by name
  std::vector<Subnet> more_subnets = {};  // each is used when those before it are full
  bool internal = false;                  // the network has no route to the outside
  std::string owner{};                    // see "Owners" in stack.hpp
  bool operator==(const NetworkSpec&) const = default;
};

// A cluster-wide network. A cluster has at most one ingress network, and a new cluster starts with
// one. The ingress network only represents the published ports: no task has an interface or an
// address in it.
struct Network {
  NetworkId id;
  Meta meta;
  NetworkSpec spec;
  bool ingress = false;
  // Allocated when the network is created.
  Cidr subnet;
  Ipv4 gateway;
  uint32_t vxlan_id = 0;  // 0 for ingress, and in the scope swarm
  Ipv4 last_address;      // last used; allocation continues from here
  NetworkScope scope = NetworkScope::global;
  bool operator==(const Network&) const = default;
};

// --- configs and secrets

// A small file that the cluster keeps for its services. Only the labels ever change.
struct FileSpec {
  std::string name;
  Labels labels;
  std::string data;        // at least 1 byte; core/rules/files.hpp has the limits
  std::string templating;  // "" or "golang": the driver that expands the data for a task
  std::string owner{};     // see "Owners" in stack.hpp
  bool operator==(const FileSpec&) const = default;
};

// A config or a secret. The only difference is that the API never shows a secret's data.
template <class FileId>
struct File {
  FileId id;
  Meta meta;
  FileSpec spec;
  bool operator==(const File&) const = default;
};
using ConfigId = Id<struct ConfigTag>;
using SecretId = Id<struct SecretTag>;
using Config = File<ConfigId>;
using Secret = File<SecretId>;

}  // namespace skep::model
