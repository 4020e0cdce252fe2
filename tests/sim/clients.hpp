// Clients that read and write registers, retry unanswered requests, and record a history.
//
// A client runs one operation at a time, on any host. After a refusal, unknown outcome or timeout
// it retries elsewhere with the same sequence number. In the safety phase it may give up, leaving
// the outcome unknown forever. There is one history per key.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <vector>

#include "tests/sim/event.hpp"
#include "tests/sim/linearizability.hpp"

namespace skep::sim {

class World;

class Clients {
 public:
  Clients(World& world, uint64_t count);

  void begin();
  void due(const ClientDue& due);
  void answered(const Answer& answer);
  // From now on clients neither start nor abandon operations.
  void finish() { finishing_ = true; }
  // Each client does one more write and read, which must succeed.
  void last_round();
  bool idle() const;
  // nullopt: every history is linearizable.
  std::optional<std::string> check_histories() const;
  uint64_t operations() const;

 private:
  struct Client {
    uint64_t number = 0;
    uint64_t sequence = 0;
    uint64_t turn = 0;  // identifies the valid event
    bool busy = false;
    Request request;
    uint64_t tries = 0;
    size_t history = 0;  // index in the key's history
    uint64_t left_in_last_round = 0;
  };

  void begin_operation(Client& client, bool is_write);
  void ask(Client& client, std::optional<int> host);
  int any_host();
  void rest(Client& client);

  World& world_;
  std::vector<Client> clients_;
  std::array<std::vector<HistoryEntry>, kKeys> histories_;
  uint64_t moment_ = 0;  // the histories' clock
  uint64_t values_ = 0;
  uint64_t attempts_ = 0;
  bool finishing_ = false;
};

}  // namespace skep::sim
