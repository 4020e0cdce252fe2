// The replicated state: eight registers, each with a write count.
//
// The count lets readers detect a write that was applied twice. Every operation has a client and a
// sequence number. Each client's last operation and result are replicated and included in
// snapshots. A repeated operation gets its first result. An operation superseded by a later one
// from its client isn't applied.
//
// There are two implementations: a plain one, and one that keeps the registers as rows in the
// daemon's store, using its transactions and codec.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "tests/sim/bytes.hpp"

namespace skep::sim {

inline constexpr uint64_t kKeys = 8;

struct Operation {
  uint64_t client = 0;
  uint64_t sequence = 0;  // increases per client
  uint64_t attempt = 0;   // unique in a run; each retry gets a new one
  uint64_t key = 0;
  uint64_t value = 0;  // unique in a run
};

struct Register {
  uint64_t value = 0;
  uint64_t count = 0;
  bool operator==(const Register&) const = default;
};

struct Applied {
  Operation operation;
  bool effective = false;  // this entry changed the register
  bool overtaken = false;  // superseded by the client's later operation
  Register result;         // the register after the operation, now or when it was effective
};

class StateMachine {
 public:
  virtual ~StateMachine() = default;

  virtual std::string encode(const Operation& operation) const = 0;
  virtual Result<Operation> decode(std::string_view bytes) const = 0;

  // Fails unless `bytes` were encoded by the same kind of machine.
  Result<Applied> apply(uint64_t index, std::string_view bytes);
  Register read(uint64_t key) const;

  // Converts to and from checksummed bytes. `index` is the last applied index.
  std::string dump() const;
  Status load(uint64_t index, std::string_view bytes);
  // Equal states have equal hashes, on every machine.
  virtual uint64_t hash() const;

 protected:
  // Applies a new, non-duplicate operation. `bytes` are its entry's.
  virtual Status put(uint64_t index, const Operation& operation, std::string_view bytes) = 0;
  virtual uint64_t value_of(uint64_t key) const = 0;
  virtual std::string dump_values() const = 0;
  virtual Status load_values(uint64_t index, std::string_view bytes) = 0;

 private:
  struct Last {
    uint64_t sequence = 0;
    Register result;
  };
  std::array<uint64_t, kKeys> counts_{};
  std::map<uint64_t, Last> clients_;
};

std::unique_ptr<StateMachine> make_registers();
// The registers are labels of Node rows; services, specs and tasks come and go beside them.
std::unique_ptr<StateMachine> make_store_registers();

}  // namespace skep::sim
