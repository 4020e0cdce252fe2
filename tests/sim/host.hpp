// One machine: a disk, a clock and, while it is up, a manager process.
//
// The process drives core/raft as the daemon does. It executes each Output in order, runs one disk
// job at a time, applies committed entries, takes snapshots and answers clients. It may crash at
// any point; the disk survives.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <variant>

#include "core/raft/raft.hpp"
#include "tests/sim/disk.hpp"
#include "tests/sim/event.hpp"

namespace skep::sim {

class World;

class Host {
 public:
  Host(World& world, int number);
  ~Host();

  // Formats a blank disk for a new member and starts its process.
  void found(raft::RaftId member, raft::Incarnation incarnation,
             const raft::SnapshotPointer& first);
  // Starts the process from the disk. Does nothing if the disk is blank or lost.
  void start();
  // Kills the process. The disk keeps all flushed and some unflushed data.
  void crash();
  // Kills the process and erases the disk.
  void wipe();
  // Like wipe(), then starts a process with the old id and a new log.
  void come_back_blank(raft::Incarnation incarnation);
  // Crashes the process after this many parts of the next output.
  void crash_within(uint64_t parts) { parts_left_ = parts; }

  void tick(uint64_t run);
  void receive(raft::Message message);
  void disk_due(uint64_t run);
  void request(const Request& request);
  void change_configuration(raft::ProposalId id, raft::Configuration to);
  void transfer(raft::RaftId to);

  bool running() const { return process_ != nullptr; }
  // True if the host holds no member.
  bool blank() const { return !member_; }
  // Whether the host's disk was found damaged, or never had a log: it will not run again as this
  // member.
  bool lost() const { return lost_; }
  // Corrupts the disk. The next load detects it.
  void rot();
  // True if the process uses a member's id with a different disk. All members must ignore it.
  bool impostor() const { return impostor_; }
  bool is_well() const { return member_ && !lost_ && !rotten_ && !impostor_; }
  raft::RaftId member() const { return member_; }
  // Whether the log records that member's disk. Not required for a member that has left.
  bool knows_disk_of(raft::RaftId member) const;
  // Requires: running().
  const raft::Raft& raft() const;
  raft::Index applied() const;
  size_t waiting_requests() const;
  Disk& disk() { return *disk_; }

  // Percent of the true rate; takes effect with the next tick.
  uint64_t clock_percent = 100;
  // The process is paused until then. Its clock may or may not keep running.
  uint64_t paused_until_us = 0;
  bool clock_runs_on = false;
  // The disk hangs until then.
  uint64_t disk_hangs_until_us = 0;
  uint64_t disk_max_us = 0;

 private:
  using Job = std::variant<raft::Persist, SaveSnapshot, raft::StoreChunk, raft::ReadChunk>;
  struct Read {
    Request request;
    raft::Index floor;
  };
  struct Process;

  void step(raft::Input input);
  void carry_out(raft::Output out);
  void hand_out(const raft::Output& out);
  // False: the process has just crashed.
  bool part_done();
  void apply(const raft::Committed& committed);
  void load(const raft::SnapshotPointer& at);
  void drop(const raft::Dropped& dropped);
  void read_at(const raft::ReadResult& result);
  void answer_reads();
  void take_snapshot();
  void add(Job job);
  void begin_job();
  void end_job();
  void fail_job(const Error& why);
  void trace_output(const raft::Output& out);

  World& world_;
  const int number_;
  std::unique_ptr<Disk> disk_;
  raft::RaftId member_;
  bool lost_ = false;
  bool rotten_ = false;
  bool impostor_ = false;
  uint64_t run_ = 0;
  std::optional<uint64_t> parts_left_;
  std::unique_ptr<Process> process_;
};

}  // namespace skep::sim
