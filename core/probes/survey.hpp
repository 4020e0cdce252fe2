// Tracks which other nodes this node can reach, by probing them through a tunnel
// (docs/internals/networks.md#probes).
//
// Probing goes in *rounds*: the caller probes the nodes that begin_round() returns, and reports who
// answered. Each round takes the next few nodes in an endless cycle over all (the *sweep*), plus
// the suspect ones. Only rounds are counted, not time, so a stalled prober blames no other node.
//
// The answer to a probe may carry a *note*, which is a space-separated list of these items:
//
//  TASK          this task of the answering node has ended, or is unhealthy
//  NODE:STATE    a *rumour*: NODE's answers have changed lately; STATE is a digest of them
//
// Rumours spread only while there is no manager, and reach N nodes in about log(N) rounds. A node
// that has a different digest for NODE probes it, and repeats the rumour only if it finds a change
// itself. So a false rumour costs one probe, and goes no further.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/ids.hpp"

namespace skep::probes {

// A node routinely probes all other nodes in turn, this many per round: kSweptManaged while it has
// a session with the leader, and kSweptUnmanaged while it has none.
inline constexpr size_t kSweptManaged = 3;
inline constexpr size_t kSweptUnmanaged = 16;
// The limit on suspect nodes probed in one round, in addition to the round's routine probes.
inline constexpr size_t kDoubtedPerRound = 128;
// This many failed probe rounds in a row confirm a fault. That gives WireGuard time to repeat a
// lost handshake, which it does after 5 s.
inline constexpr uint32_t kRoundsToConfirm = 6;
// While a node has no manager, it stops routing to backends that its own probes find dead. It keeps
// avoiding them for this many probe rounds after a manager is back, because the manager needs time
// to notice the failures too.
inline constexpr uint32_t kRoundsOfOverlap = 15;
// A node reports a tunnel that used to work as cut off only after this many probe rounds without
// any answer. The silence may instead mean that all other nodes have died, so the wait must outlast
// the 13 s that the leader then needs to mark them down.
inline constexpr uint32_t kTimeoutRounds = 20;

struct Answer {
  model::NodeId node;
  uint32_t mtu = 0;  // the largest packet that passed, in bytes; 0: full size passed
  std::optional<std::string> note = {};  // none while its skepd is down
};

struct Fault {
  model::NodeId node;
  uint32_t mtu = 0;  // the largest packet that passes, in bytes; 0: none does
  // True if the fault was seen while this node could reach a manager, which shows that this node's
  // own network connection was working.
  bool lasting = false;
  bool operator==(const Fault&) const = default;
};

// The nodes and tasks that should get no new connections.
struct Losses {
  std::set<model::NodeId> silent{};
  std::map<model::NodeId, std::set<model::TaskId>> tasks{};  // by the node that has listed them
  // The nodes whose failure counts as certain, because they have been in `silent` or `tasks` for 15
  // probe rounds. Until then, their failed tasks get no new connections but keep open ones. Once a
  // node is listed here, those tasks are removed from the load balancer. If this node reaches no
  // other node and no manager, it doesn't list silent nodes here: the whole network may be down,
  // and open connections can survive that.
  std::set<model::NodeId> settled{};
  bool operator==(const Losses&) const = default;
};

class Survey {
 public:
  // Sets the nodes to probe to `others`. Discards the probe results of every node that isn't in
  // that set.
  void set_nodes(model::NodeId self, std::set<model::NodeId> others);
  // Adds one node to the nodes that answer probes, or removes it.
  void add_node(model::NodeId id);
  void remove_node(model::NodeId id);
  // Records whether this node has a session with the leader. The initial value is true.
  void set_managed(bool managed);
  // Sets which of this node's tasks have ended or are unhealthy. Other nodes learn of them from the
  // answers to their probes, and so can avoid these tasks even without a manager.
  void set_own_losses(std::set<model::TaskId> tasks);
  // Schedules a fresh probe of up to kDoubtedPerRound of `nodes`. If `nodes` is empty, picks the
  // nodes with known faults, and fills up with those whose routine probe is due next.
  void examine(const std::set<model::NodeId>& nodes);

  // Starts a round of tunnel probes, and returns the nodes to probe in it.
  std::set<model::NodeId> begin_round();
  // Records a round's results. `probed` is empty if the probes couldn't be sent. Answers from nodes
  // that aren't in `probed` are ignored.
  void end_round(const std::set<model::NodeId>& probed, const std::vector<Answer>& answers);

  // The text that this node sends with its answers to probes: printable ASCII, at most 4096 bytes.
  std::string note() const;
  // Whether the next round of probes should begin early, as when a node's reachability is in doubt.
  bool urgent() const;
  // Whether any node chosen by examine() still has no probe result.
  bool examining() const;
  // The confirmed faults, in order of id.
  std::vector<Fault> faults() const;
  // Whether this node's tunnel is cut off: for several rounds no node has answered a probe, and at
  // least one node was silent even while this node could reach a manager.
  bool cut_off() const;
  // Returns the nodes and tasks that should get no new connections. While a manager is reachable,
  // failed tasks are left out, because the manager announces them. The result then has only nodes
  // that answer no probes although this node's own network works (Fault::lasting).
  Losses losses() const;

 private:
  // The probe results for another node. Kept only while it has a problem or a recent change.
  struct Peer {
    uint32_t bad_rounds = 0;  // consecutive probe rounds with the same fault
    uint32_t mtu = 0;         // the largest packet that passes, in bytes; 0: none does
    bool lasting = false;
    bool rumoured = false;
    std::set<model::TaskId> lost{};
    uint64_t probed_in = 0;      // the last round in which the node was probed
    uint64_t changes_until = 0;  // until this round, its state is passed on as a rumour
    uint64_t examined_from = 0;  // the first round that counts for examine(); 0: not asked

    bool silent() const { return bad_rounds > 0 && mtu == 0; }
    bool faulty() const { return bad_rounds >= kRoundsToConfirm; }
    std::string state() const;
  };

  bool in_doubt(const Peer& peer) const;
  model::NodeId next_of_sweep();
  void record(Peer& peer, const Answer* answer);
  void read_note(Peer& from, std::string_view note);

  model::NodeId self_;
  std::set<model::NodeId> others_;
  std::vector<model::NodeId> sweep_;  // `others_`, in an order that differs from node to node
  size_t swept_ = 0;
  std::map<model::NodeId, Peer> peers_;
  std::set<model::TaskId> own_losses_;
  uint64_t round_ = 0;
  uint64_t switched_in_ = 0;        // the round in which `managed_` last changed
  uint64_t own_changes_until_ = 0;  // like Peer::changes_until, for this node's own state
  uint64_t answered_in_ = 0;        // the last round with any answer; 0: there was none
  uint64_t unanswered_rounds_ = 0;  // rounds since answered_in_ in which a manager was reachable
  bool managed_ = true;
  bool withdraws_ = false;
};

}  // namespace skep::probes
