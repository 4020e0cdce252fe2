// One node's knowledge of the others, from its probes through one tunnel (decisions/0064).
//
// The caller runs rounds: it probes the nodes that begin_round() names, and reports who answered.
// A round has a few nodes of an endless sweep, and those about which there is doubt. Nothing here
// knows the time, so a prober that is slow or stalled accuses nobody.
//
// An answer may carry a note, which is a list of words:
//
//   TASK          a task of the answering node has ended, or is unhealthy
//   NODE:STATE    a rumour: that node's answers have changed lately; STATE is a digest of them
//
// Rumours spread only while there is no manager. They reach N nodes in about log(N) rounds. A node
// whose own digest differs probes the named node, and repeats the rumour only if it finds a change
// itself. So a lie costs one probe, and goes no further.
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

// How many nodes of the sweep are probed in one round, with a manager and without.
inline constexpr size_t kSweptManaged = 3;
inline constexpr size_t kSweptUnmanaged = 16;
// The most nodes that one round probes in addition to the sweep.
inline constexpr size_t kDoubtedPerRound = 128;
// This many bad rounds in a row are a fault. WireGuard repeats a lost handshake after 5 s.
inline constexpr uint32_t kRoundsToConfirm = 6;
// Losses stay in force this long after a manager is back: it needs time to notice them too.
inline constexpr uint32_t kRoundsOfOverlap = 15;
// A tunnel that has worked counts as cut off only after this many unanswered rounds: all other
// nodes may have died together, and the leader then takes 13 s to mark them down.
inline constexpr uint32_t kTimeoutRounds = 20;

struct Answer {
  model::NodeId node;
  uint32_t mtu = 0;  // the largest packet that passed, in bytes; 0: one of full size did
  std::optional<std::string> note = {};  // none while its skepd is down
};

struct Fault {
  model::NodeId node;
  uint32_t mtu = 0;  // the largest packet that passes, in bytes; 0: none does
  // The fault was there while this node had a manager, so this node's own link is not the cause.
  bool lasting = false;
  bool operator==(const Fault&) const = default;
};

// The nodes and tasks that should get no new connections.
struct Losses {
  std::set<model::NodeId> silent{};
  std::map<model::NodeId, std::set<model::TaskId>> tasks{};  // by the node that has listed them
  // The nodes above whose losses haven't changed for 15 rounds. A silent node counts only while
  // another node or a manager answers: otherwise the network may be out, and connections outlive
  // that.
  std::set<model::NodeId> settled{};
  bool operator==(const Losses&) const = default;
};

class Survey {
 public:
  // `others` are the nodes that answer probes. All that is known of any other node is forgotten.
  void set_nodes(model::NodeId self, std::set<model::NodeId> others);
  // Adds one node to the nodes that answer probes, or removes it.
  void add_node(model::NodeId id);
  void remove_node(model::NodeId id);
  // Whether this node has a session with a leader. At first it is taken to have one.
  void set_managed(bool managed);
  // This node's tasks that have ended or are unhealthy.
  void set_own_losses(std::set<model::TaskId> tasks);
  // Asks for a fresh verdict on these nodes; if empty, on the faulty ones and the next of the
  // sweep. Takes at most kDoubtedPerRound nodes.
  void examine(const std::set<model::NodeId>& nodes);

  // Returns the nodes to probe.
  std::set<model::NodeId> begin_round();
  // `probed` is empty if the probes couldn't be sent. Ignores answers of other nodes.
  void end_round(const std::set<model::NodeId>& probed, const std::vector<Answer>& answers);

  // The note for this node's answers: printable ASCII, at most 4096 bytes.
  std::string note() const;
  // Whether the next round should begin soon.
  bool urgent() const;
  // Whether a verdict that examine() asked for is still missing.
  bool examining() const;
  // The confirmed faults, in order of id.
  std::vector<Fault> faults() const;
  // Whether this node has a lasting fault, and no node answers it.
  bool cut_off() const;
  // The current losses. While this node has a manager, they are only the silent nodes whose fault
  // is lasting.
  Losses losses() const;

 private:
  // Kept only for a node about which there is something to remember.
  struct Peer {
    uint32_t bad_rounds = 0;  // in a row, and of one kind
    uint32_t mtu = 0;         // as in Fault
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
  uint64_t own_changes_until_ = 0;  // as in Peer
  uint64_t answered_in_ = 0;        // the last round with any answer; 0: there was none
  uint64_t unanswered_rounds_ = 0;  // since then, with a manager
  bool managed_ = true;
  bool withdraws_ = false;
};

}  // namespace skep::probes
