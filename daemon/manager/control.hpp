// The API's interface to the cluster. It is the same for every node role.
//
// Everything runs and resumes on the daemon's loop (one thread). A write returns once it is
// committed along with its consequences: `CreateService` returns when the service, its tasks and
// their placements are durable. Reads use store() directly.
//
// Errors: ErrorKind::precondition, with Docker's message, if the node isn't in a cluster or isn't a
// manager; ErrorKind::conflict "update out of sequence" for a stale version; not_found for an
// unknown id.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/data/elsewhere.hpp"
#include "core/data/prunes.hpp"
#include "core/identity/renewal.hpp"
#include "core/model/objects.hpp"
#include "core/store/store.hpp"
#include "daemon/base/durations.hpp"
#include "daemon/manager/writes/writes.hpp"
#include "daemon/netcheck/report.hpp"
#include "daemon/storage/nameless_file.hpp"
#include "daemon/transport/tunnel.hpp"

namespace skep::async {
class Signal;
}

namespace skep::manager {

// --- metrics
//
// What a node counts about itself, copied out for /metrics and `skep status`.
//
// These are plain values that any thread may read. Nothing here grows with the cluster. A manager's
// counters start again when it opens its log.

struct ManagerMetrics {
  bool leads = false;
  bool has_leader = false;
  uint64_t term = 0;
  uint64_t commit_index = 0;
  uint64_t snapshot_index = 0;
  uint64_t voters = 0;
  // The remaining fields change only while this manager leads.
  uint64_t writes_waiting = 0;
  uint64_t sessions = 0;
  uint64_t leases_renewed = 0;
  uint64_t leases_expired = 0;
  base::Durations planning;
  base::Durations commits;  // from the proposal until it is applied
};

struct NodeMetrics {
  bool connected = false;  // the node has a session with the leader
  netcheck::DriftCounts drift;
  std::optional<identity::CertificateLife> certificate;  // absent outside a cluster, or if locked
  std::optional<ManagerMetrics> manager;
};

// --- requests

namespace asio = boost::asio;

// Docker's error message for any cluster operation on a locked manager.
inline constexpr std::string_view kLockedMessage =
    "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"docker swarm "
    "unlock\" to unlock it.";

// Docker's error message for a cluster without a leader, followed by advice on how to recover.
inline constexpr std::string_view kNoLeaderMessage =
    "The swarm does not have a leader. It's possible that too few managers are online. Make sure "
    "more than half of the managers are online. If they are only busy or restarting, wait. If they "
    "are lost for good, run `skep swarm init --force-new-cluster` on one remaining manager.";

enum class LocalState : uint8_t { inactive, pending, active, error, locked };

// This node's local view of its membership. Used for /info and the Swarm header.
struct Membership {
  LocalState state = LocalState::inactive;
  bool is_manager = false;
  model::NodeId node;        // none when inactive
  model::ClusterId cluster;  // none when inactive
  std::string node_address;  // advertised
  std::string error;         // one sentence; also set for disk problems on an active node
  bool log_lost = false;     // a manager, but its log can't be read or written: `error` says why
  struct Manager {
    model::NodeId node;
    std::string address;  // host:port
  };
  std::vector<Manager> managers;  // known managers
  std::string network_error{};    // errors from probes or the session; empty: none
  uint16_t metrics_port = 0;      // the cluster's setting; 0: none, or not known yet
  std::string metrics_digest{};   // the metrics token's hash; empty: none, or not known yet
};

struct InitRequest {
  std::string listen_address;     // default: "0.0.0.0:2377"
  std::string advertise_address;  // address, address:port or interface; empty: guessed
  std::string data_path_address;  // address or interface; empty: the advertised one
  model::NodeAvailability availability = model::NodeAvailability::active;
  model::ClusterSpec spec;
  std::vector<std::string> address_pools;  // empty: the default
  uint32_t subnet_size = 0;                // 0: the default
  uint32_t data_path_port = 0;             // 0: the default
  // On a manager, restarts the raft group with this node as its only member, and keeps the
  // cluster's state. Only this node's addresses are then taken from the request. The flag is
  // ignored on a node that is in no cluster, and is an error on a worker.
  bool force_new_cluster = false;
};

struct JoinRequest {
  std::string listen_address;
  std::string advertise_address;
  std::string data_path_address;
  std::vector<std::string> remote_addresses;  // host[:2377]
  std::string token;
  model::NodeAvailability availability = model::NodeAvailability::active;
};

// The secrets that a cluster update rotates, in addition to changing the spec.
struct TokenRotation {
  bool worker = false;
  bool manager = false;
  // The certificate and secret key of a new root CA for the cluster. Empty if none is given.
  std::string signing_certificate_pem;
  std::string signing_key_pem;
  bool unlock_key = false;  // rotate the unlock key, if the managers have one
};

// Makes a machine that isn't in a swarm the only manager of a saved cluster.
struct RestoreRequest {
  std::string listen_address;     // as in InitRequest
  std::string advertise_address;  // as in InitRequest
  std::optional<std::string> passphrase;
  std::shared_ptr<const std::string> file;  // from save_snapshot
};

// The root that joining nodes must trust, and the expected issuer of node certificates. The two
// differ during a root rotation.
struct TrustInfo {
  std::string root_certificate_pem;
  std::string issuer_subject_der;     // raw bytes
  std::string issuer_public_key_der;  // raw bytes
};

// How many managers have all blobs of each image. A manager that doesn't answer counts as having
// none.
struct ImageCopies {
  size_t managers = 0;  // in all
  std::map<std::string, size_t> by_digest;
};

using Digests = std::set<std::string>;  // each "sha256:HEX"

class Control {
 public:
  virtual ~Control() = default;

  virtual Membership membership() const = 0;
  // The committed state, or null when this node is not a manager. Valid until the next suspension.
  virtual const store::Store* store() const = 0;
  // Waits until the store has everything committed before the call, whichever manager leads.
  // Returns immediately on a non-manager. Errors: unavailable, with Docker's message for a swarm
  // without a leader.
  virtual asio::awaitable<Status> fresh() = 0;
  // The leader's node id, or none. Managers only.
  virtual model::NodeId leader() const = 0;
  // Is notified when the row of the cluster, a manager, an operation or a fence may have changed, when this node begins
  // to lead, when its store is opened or closed, and when a worker learns a new port for metrics. Waiters must tolerate other notifications.
  virtual async::Signal& cluster_changes() = 0;
  virtual TrustInfo trust() const = 0;
  // Returns this node's metrics. This is cheap, because it only copies counters.
  virtual NodeMetrics metrics() const = 0;

  // Forms a new cluster with this node as its manager; resolves when the node is leader and Ready.
  virtual asio::awaitable<Result<model::NodeId>> init(InitRequest request) = 0;
  // Returns once the node is in the cluster and its session is established.
  virtual asio::awaitable<Status> join(JoinRequest request) = 0;
  // Stops and removes this node's task containers, forgets the cluster. A manager needs force.
  // Errors: busy if the cluster would go on without a copy of a stored image.
  virtual asio::awaitable<Status> leave(bool force) = 0;
  // Resumes a locked manager's startup. Errors: invalid (wrong or malformed key), conflict (not
  // locked), precondition (not a manager).
  virtual asio::awaitable<Status> unlock(std::string key) = 0;

  // Saves the full cluster state as of the call, encrypted with the passphrase. Without a
  // passphrase anyone can read it, including the root key (daemon/storage/archive.hpp).
  virtual asio::awaitable<Result<storage::NamelessFile>> save_snapshot(
      std::optional<std::string> passphrase) = 0;
  // Forms a cluster from a file that save_snapshot() wrote, and returns when this node is its
  // leader and Ready. Fails if this machine is already in a swarm, or with an error of
  // read_archive().
  virtual asio::awaitable<Result<model::NodeId>> restore_snapshot(RestoreRequest request) = 0;

  virtual asio::awaitable<Status> update_cluster(uint64_t version, model::ClusterSpec spec,
                                                 TokenRotation rotate) = 0;
  // Has the leader apply a write that has no method of its own in this class. The result depends on
  // the write: usually the id of the created object, or "" (see perform() in writes/writes.hpp).
  // Errors: those of the write's request in core/requests. A demotion first waits a while for other
  // copies of the node's stored images, and is `busy` without them.
  virtual asio::awaitable<Result<std::string>> write(Write write) = 0;

  // Uploads an image from this node to the managers, which store it in place of a registry. `image`
  // comes from requests::plan_stored_image(). This node's runtime must have the blobs of each
  // platform that the push adds. Returns the completed record once a majority of managers has the
  // image and the cluster's state lists it. Cancel the coroutine to give up. Errors: the runtime
  // driver's; those of add_stored_image(); exhausted if a disk is full; unavailable, with each
  // manager's reason. With `usable`, any blob that isn't among these digests counts as missing.
  virtual asio::awaitable<Result<model::StoredImage>> push_image(model::StoredImage image,
                                                                 std::optional<Digests> usable) = 0;
  // Counts the managers that have each stored image. Waits a few seconds at most for their answers.
  virtual asio::awaitable<ImageCopies> image_copies() = 0;
  // The names of the stored images that no manager has. May wait as long as image_copies().
  virtual asio::awaitable<std::set<std::string>> lost_images() = 0;
  // The digests of the blobs that this manager stores for the images with these digests. push_image()
  // doesn't need them in the runtime.
  virtual asio::awaitable<Result<Digests>> stored_blobs(Digests images) = 0;
  // The next bytes of one of those, from `offset` on; none at its end.
  virtual asio::awaitable<Result<std::string>> read_stored_blob(std::string image, std::string blob,
                                                                uint64_t offset) = 0;

  // Those of this node's `volumes` that a prune must leave; none outside a cluster. Errors: unavailable
  // without a leader.
  virtual asio::awaitable<Result<data::Needs>> needed_volumes(data::Marks volumes) = 0;
  // What other nodes have under the name of a volume that this one lacks. Errors: unavailable on a worker
  // that can't ask the leader.
  virtual asio::awaitable<Result<data::Elsewhere>> find_volume(std::string name) = 0;

  // Opens an API tunnel: a connection on which `node` serves its Engine API to the user
  // `principal`. Any node can open a tunnel to itself. Fails with not_found for an unknown node.
  // Fails with unavailable if the node is down, is disconnected or doesn't connect back within 5 s,
  // if there is no leader, or if too many tunnels are open. The error messages don't name the node.
  virtual asio::awaitable<Result<transport::OwnedTunnel>> open_tunnel(
      model::NodeId node, model::Principal principal) = 0;
  // Sets the handler for incoming API tunnels, the connections through which a manager calls this
  // node's Engine API for a user. Without a handler, new tunnels are closed.
  virtual void serve_tunnels(transport::TunnelHandler handler) = 0;

  // Checks that this node's networks are set up correctly, and starts repairs where they aren't.
  // Also tests connectivity to the nodes in `peers`, or to a sample of all nodes if `peers` is
  // empty. Returns within ten seconds.
  virtual asio::awaitable<netcheck::NodeReport> audit_networks(netcheck::NodeChoice peers) = 0;
  // Gets the traffic metrics from this node's load balancer, which reads all of its flows to
  // compute them. A network whose metrics can't be read is left out.
  virtual asio::awaitable<netcheck::Traffic> traffic() = 0;
  // Opens a new session with the leader, which then sends this node its whole state again.
  virtual void renew_session() = 0;

  // An event caused by a committed change. subscribe() registers a callback that gets each event on
  // the daemon's loop, and returns an id for unsubscribe().
  struct ClusterEvent {
    std::string_view type;  // as in Docker's events, e.g. "node"; points to a constant
    enum class Action : uint8_t { create, update, remove } action;
    std::string id;
    std::string name;
    model::Labels attributes;  // e.g. "replicas.new", "state.new", "availability.new"
    model::WallTime time;
    std::string owner{};  // the stack that owns the object; empty: none
  };
  virtual uint64_t subscribe(std::function<void(const ClusterEvent&)> sink) = 0;
  virtual void unsubscribe(uint64_t subscription) = 0;
};

}  // namespace skep::manager
