// Typed wrappers for eBPF maps, and the maps that ingress and all overlays on a node share.
//
// No map is pinned in bpffs. A map lives as long as this driver or an attached program uses it, so
// the programs keep serving when the driver dies, and nothing remains once they are detached. A
// restarted driver finds the maps with flow state by their ids, which are saved in run_dir. It
// creates all other maps anew, while the old programs still use the old ones.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <bpf/bpf.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <thread>
#include <vector>

#include "bpf/layout.h"
#include "skep/cpp/lb.hpp"
#include "system.hpp"

namespace skep::lb_ebpf {

// Logs a warning. It is called from any thread.
using Warn = std::function<void(const std::string&)>;

// The monotonic time in approximate seconds, as the eBPF programs see it (now_s() in bpf/flows.h).
uint32_t kernel_seconds();

struct MapShape {
  bpf_map_type type;
  uint32_t key_bytes;
  uint32_t value_bytes;
  uint32_t entries_max;
};

// Creates an eBPF map. Plain hash maps and tries allocate entries on demand; others preallocate.
Descriptor create_map(const std::string& name, const MapShape& shape);

template <class Key, class Value>
class Map {
 public:
  explicit Map(Descriptor map) : map_(std::move(map)) {}
  Map(const std::string& name, bpf_map_type type, uint32_t entries_max)
      : map_(create_map(name, {type, sizeof(Key), sizeof(Value), entries_max})) {}

  int descriptor() const { return map_.get(); }

  std::optional<Value> find(const Key& key) const {
    Value value;
    if (bpf_map_lookup_elem(map_.get(), &key, &value) != 0) return std::nullopt;
    return value;
  }
  bool holds(const Key& key, const Value& value) const {
    const std::optional<Value> found = find(key);
    return found && std::memcmp(&*found, &value, sizeof value) == 0;
  }
  // Inserts or replaces an entry. Skips the write if the entry already has this value.
  void put(const Key& key, const Value& value) {
    if (holds(key, value)) return;
    const int result = bpf_map_update_elem(map_.get(), &key, &value, BPF_ANY);
    checked(result, result == -E2BIG ? "add to a full eBPF map" : "write to an eBPF map");
  }
  void erase(const Key& key) { bpf_map_delete_elem(map_.get(), &key); }

  // Calls visit(key, value) for each entry of a hash map, which may change meanwhile.
  template <class Visit>
  void for_each(Visit visit) const {
    constexpr uint32_t kBatchEntries = 1024;
    std::vector<Key> keys(kBatchEntries);
    std::vector<Value> values(kBatchEntries);
    uint32_t bucket = 0;
    for (int result = 0; result != -ENOENT;) {
      uint32_t count = kBatchEntries;
      result = bpf_map_lookup_batch(map_.get(), &bucket, &bucket, keys.data(), values.data(),
                                    &count, nullptr);
      if (result != -ENOENT) checked(result, "read an eBPF map");
      for (uint32_t i = 0; i < count; ++i) visit(keys[i], values[i]);
    }
  }

  // Returns a copy of all entries. Meant for small hash maps with integer keys and values.
  std::map<Key, Value> entries() const {
    std::map<Key, Value> all;
    for_each([&](const Key& key, const Value& value) { all[key] = value; });
    return all;
  }
  // Makes the map hold exactly `wanted`, without rewriting entries that are already right.
  void assign(std::map<Key, Value> wanted) {
    for (const auto& [key, value] : entries()) {
      if (!wanted.contains(key)) {
        erase(key);
      } else if (wanted.at(key) == value) {
        wanted.erase(key);
      }
    }
    for (const auto& [key, value] : wanted) put(key, value);
  }

 private:
  Descriptor map_;
};

// An eBPF trie with several sets of address ranges. `owner` is a set's id, such as a service's id.
class RangeTrie {
 public:
  explicit RangeTrie(const std::string& name) : map_(name, BPF_MAP_TYPE_LPM_TRIE, kRangesMax) {}

  // Changes the address ranges stored for `owner` from `before` to `after`. It adds the new ranges
  // before it erases the old ones, so lookups of an address that both cover never fail.
  void replace(uint64_t owner, const Ranges& before, const Ranges& after);
  bool holds(uint64_t owner, const Ranges& ranges) const;
  int descriptor() const { return map_.descriptor(); }

 private:
  static constexpr uint32_t kRangesMax = 1 << 20;  // unused entries cost nothing
  Map<range_key, uint32_t> map_;
};

// The eBPF maps that track flows (bpf/flows.h), either for published ports or for all overlays.
class FlowTables {
 public:
  // Reuses the flow tables that the driver had before its restart, without resizing them, or
  // creates new ones if they are gone. Their map ids are saved in files whose paths begin with
  // `prefix`.
  FlowTables(const std::string& prefix, uint32_t flows_max, const Warn& warn);

  // These add a flow to table(phase) or erase it, and update the counters that stats() uses. They
  // don't handle half-open flows (`unproven`). add() returns false if the key already exists.
  bool add(flow_phase phase, const flow_key& key, const flow_state& state);
  void erase(flow_phase phase, const flow_key& key);
  Map<flow_key, flow_state>& table(flow_phase phase) {
    return phase == phase_open ? open : phase == phase_excess ? excess : brief;
  }
  // Scans all tables and returns their usage, under names that begin with `owner`. The count of
  // evictions may be too low while flows come and go, but never too high.
  std::vector<sdk::LbTableStats> stats(const std::string& owner) const;

  Map<flow_key, flow_state> open;
  Map<flow_key, flow_state> excess;
  Map<flow_key, flow_state> brief;
  Map<flow_key, half_open> unproven;
  Map<flow_key, tuple> fragments;
  Map<uint32_t, growth> total_growth;
  Map<uint64_t, growth> client_growth;
  Descriptor counts;

 private:
  std::vector<flow_counts> counts_by_cpu(uint32_t counter) const;
  flow_counts total() const;
  void save_own_counts() const;
  // Keeps room in `brief` until `stop`, because the kernel may evict a flow that is in use from a
  // full table. It runs on `sweeper_`, and shares only the kernel's maps.
  void sweep(const std::stop_token& stop);
  // Evicts the longest idle flows from `brief`, down to `keep` entries. Returns how many remain.
  uint64_t evict_idle(uint64_t keep);

  std::vector<flow_counts> own_counts_;
  std::jthread sweeper_;  // last, so that it ends before the maps are closed
};

// The eBPF maps that ingress and all overlays share, as declared in bpf/choice.h and bpf/mesh.c.
class SharedMaps {
 public:
  SharedMaps(std::filesystem::path run_dir, uint32_t flows_max, Warn warn);
  // Removes the saved map ids from run_dir, so the next driver starts with empty flow tables.
  static void forget(const std::filesystem::path& run_dir);

  // Return the flow tables. The first call creates them, or adopts those of an earlier driver.
  FlowTables& port_flows();
  FlowTables& overlay_flows();

  bool adopted;  // there may be flows that this driver's backends have not counted
  Map<uint32_t, port_flags> target_ports;
  Map<frontend_key, frontend> frontends;
  Map<page_key, slot_page> pages;
  Map<backend_key, backend> backends;
  Map<uint64_t, uint64_t> targets;  // by the bytes of a target_key
  RangeTrie ranges;

 private:
  std::filesystem::path run_dir_;
  uint32_t flows_max_;
  Warn warn_;
  std::optional<FlowTables> port_flows_;
  std::optional<FlowTables> overlay_flows_;
};

}  // namespace skep::lb_ebpf
