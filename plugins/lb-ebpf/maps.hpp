// Typed wrappers for kernel maps, and the maps that all scopes on a node share.
//
// Nothing is pinned. A map lives as long as this driver or an attached program uses it, so the
// programs keep serving when the driver dies, and nothing remains once they are detached. A new
// driver finds the maps with flow state by their ids, which it keeps in run_dir. It builds all
// other maps again beside the old ones.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <bpf/bpf.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <map>
#include <optional>
#include <vector>

#include "bpf/layout.h"
#include "skep/cpp/lb.hpp"
#include "system.hpp"

namespace skep::lb_ebpf {

struct MapShape {
  bpf_map_type type;
  uint32_t key_bytes;
  uint32_t value_bytes;
  uint32_t entries_max;
};

// A plain hash map and a trie allocate their entries on demand; the other types do so at once.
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
  // Leaves an equal entry untouched.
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

  // The content of a small hash map of numbers.
  std::map<Key, Value> entries() const {
    std::map<Key, Value> all;
    for_each([&](const Key& key, const Value& value) { all[key] = value; });
    return all;
  }
  // Replaces that content, and leaves equal entries untouched.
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

// A trie of address ranges. Each owner has its own set of ranges.
class RangeTrie {
 public:
  explicit RangeTrie(const std::string& name) : map_(name, BPF_MAP_TYPE_LPM_TRIE, kRangesMax) {}

  // Adds before it erases, so that an address in both sets is never missing.
  void replace(uint64_t owner, const Ranges& before, const Ranges& after);
  bool holds(uint64_t owner, const Ranges& ranges) const;
  int descriptor() const { return map_.descriptor(); }

 private:
  static constexpr uint32_t kRangesMax = 1 << 20;  // unused entries cost nothing
  Map<range_key, uint32_t> map_;
};

// The tables of bpf/flows.h, for the published ports or for all overlays.
class FlowTables {
 public:
  // Adopts the tables of an earlier driver, with their size, if they still exist. The names of the
  // files with their ids begin with `prefix`.
  FlowTables(const std::string& prefix, uint32_t flows_max);

  // These change any table but `unproven`, and count the change. add() is false if the key exists.
  bool add(flow_phase phase, const flow_key& key, const flow_state& state);
  void erase(flow_phase phase, const flow_key& key);
  Map<flow_key, flow_state>& table(flow_phase phase) {
    return phase == phase_open ? open : phase == phase_excess ? excess : brief;
  }
  // Reads all entries. The count of evictions may be too low while flows come and go, but not too
  // high.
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

  std::vector<flow_counts> own_counts_;
};

// The maps that all scopes share. bpf/choice.h and bpf/mesh.c say what they mean.
class SharedMaps {
 public:
  SharedMaps(std::filesystem::path run_dir, uint32_t flows_max);
  // Removes the ids from run_dir: the next driver starts with empty flow tables.
  static void forget(const std::filesystem::path& run_dir);

  // Each set of tables is created, or adopted, at its first use.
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
  std::optional<FlowTables> port_flows_;
  std::optional<FlowTables> overlay_flows_;
};

}  // namespace skep::lb_ebpf
