// The simulator's events, and the messages between clients and managers.
//
// An event for a process names its run, and is discarded if that run has crashed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <variant>

#include "core/raft/types.hpp"
#include "tests/sim/state_machine.hpp"

namespace skep::sim {

struct Request {
  bool is_write = false;
  Operation operation;  // of a read: client, sequence, attempt and key
};

enum class AnswerKind : uint8_t {
  done,
  refused,    // it will never take effect: retry
  unknown,    // it may have happened
  overtaken,  // superseded by the client's later operation
};

struct Answer {
  AnswerKind kind = AnswerKind::done;
  uint64_t client = 0;
  uint64_t sequence = 0;
  uint64_t attempt = 0;
  Register result;
  std::optional<int> try_host;
};

struct TickDue {
  int host;
  uint64_t run;
};
struct Arrival {
  int host;
  raft::Message message;
  bool other_disk = false;  // a lie of the sender's disk
};
struct DiskDue {
  int host;
  uint64_t run;
};
struct RequestArrival {
  int host;
  Request request;
};
struct AnswerArrival {
  Answer answer;
};
// The client's turn to send a request or time out an attempt.
struct ClientDue {
  uint64_t client;
  uint64_t turn;
};
struct RestartDue {
  int host;
};
// Ends a host's disk or clock fault.
struct FaultOver {
  int host;
  uint64_t trouble;
};
// Ends a network partition.
struct CutOver {
  uint64_t cut;
};
enum class FaultKind : uint8_t { cut, crash, power_cut, pause, disk, rot, wipe, count };
struct FaultDue {
  FaultKind kind;
};
struct MembershipDue {};
struct TransferDue {};
// Takes a removed member off its host.
struct RetireDue {
  int host;
  raft::RaftId member;
};

using Event =
    std::variant<TickDue, Arrival, DiskDue, RequestArrival, AnswerArrival, ClientDue, RestartDue,
                 FaultOver, CutOver, FaultDue, MembershipDue, TransferDue, RetireDue>;

}  // namespace skep::sim
