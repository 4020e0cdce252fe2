// Creates and sizes the eBPF maps, and lets a restarted driver adopt the existing flow tables.
// SPDX-License-Identifier: Apache-2.0
#include "maps.hpp"

#include <bpf/libbpf.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <condition_variable>
#include <fstream>
#include <mutex>

#include "maglev.hpp"

namespace skep::lb_ebpf {
namespace {

static_assert(sizeof(flow_key) == 20 && sizeof(flow_state) == 32 && sizeof(half_open) == 48 &&
                  sizeof(flow_counts) == 64,
              "the flow tables are frozen");

// The capacities of four eBPF maps. An unused entry costs 16 bytes.
constexpr uint32_t kFrontendsMax = 32'768;
constexpr uint32_t kPagesMax = 16'384;
constexpr uint32_t kBackendsMax = 262'144;
constexpr uint32_t kTargetsMax = 65'536;
// The most fragmented datagrams that are tracked at one time.
constexpr uint32_t kFragmentsMax = 4'096;
// The most clients whose new connections are counted. If a client is evicted from that map, its
// count starts again at zero.
constexpr uint32_t kClientsMax = 4'096;
// The pause between two checks of the table of UDP and closed flows, for each quarter of the table
// that is free. It grows by a multiple of the time that the last check took, which bounds the CPU
// time that a flood can cost.
constexpr std::chrono::milliseconds kSweepPause{250};
constexpr int kPausesPerSweep = 10;
// The driver evicts no flow that was used more recently. Two ticks are at least one whole second.
constexpr uint16_t kIdleSecondsMin = 2;

// The files in which eBPF map ids are saved, so that a restarted driver finds its maps. The names
// get kPortsPrefix for the maps of published ports, and no prefix for the maps of overlays.
constexpr const char* kPortsPrefix = "ports-";
constexpr const char* kOpenFlowsFile = "open-flows.id";
constexpr const char* kExcessFlowsFile = "excess-flows.id";
constexpr const char* kBriefFlowsFile = "brief-flows.id";
constexpr const char* kHalfOpenFlowsFile = "half-open-flows.id";
constexpr const char* kFlowCountsFile = "flow-counts.id";
constexpr const char* kTargetPortsFile = "target-ports.id";

bpf_map_info describe_map(int map) {
  bpf_map_info info = {};
  uint32_t bytes = sizeof info;
  checked(bpf_obj_get_info_by_fd(map, &info, &bytes), "inspect an eBPF map");
  return info;
}

Descriptor lasting_map(const std::filesystem::path& id_file, const MapShape& shape) {
  // A map id saved before a reboot may now belong to another map, so the name must match too.
  const std::string name =
      "skep_" + std::to_string(static_cast<uint32_t>(stable_hash(id_file.native())));
  if (uint32_t id = 0; std::ifstream(id_file) >> id) {
    Descriptor kept(bpf_map_get_fd_by_id(id));
    if (kept.get() >= 0 && describe_map(kept.get()).name == name) return kept;
  }
  Descriptor map = create_map(name, shape);
  write_number(id_file, describe_map(map.get()).id);
  return map;
}

Descriptor flow_table(const std::string& id_file, uint32_t value_bytes, uint32_t entries_max) {
  return lasting_map(id_file, {BPF_MAP_TYPE_LRU_HASH, sizeof(flow_key), value_bytes, entries_max});
}

range_key key_of_range(uint64_t owner, const Range& range) {
  return {uint32_t{owner_bits} + range.prefix, owner, range.address};
}

}  // namespace

uint32_t kernel_seconds() {
  const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
  return static_cast<uint32_t>(now.count() >> seconds_shift);
}

Descriptor create_map(const std::string& name, const MapShape& shape) {
  bpf_map_create_opts options = {.sz = sizeof options};
  if (shape.type == BPF_MAP_TYPE_HASH || shape.type == BPF_MAP_TYPE_LPM_TRIE)
    options.map_flags = BPF_F_NO_PREALLOC;
  return Descriptor(checked(bpf_map_create(shape.type, name.c_str(), shape.key_bytes,
                                           shape.value_bytes, shape.entries_max, &options),
                            "create an eBPF map"));
}

void RangeTrie::replace(uint64_t owner, const Ranges& before, const Ranges& after) {
  for (const Range& range : after) map_.put(key_of_range(owner, range), range.prefix);
  for (const Range& range : before) {
    if (!after.contains(range)) map_.erase(key_of_range(owner, range));
  }
}

bool RangeTrie::holds(uint64_t owner, const Ranges& ranges) const {
  return std::ranges::all_of(ranges, [&](const Range& range) {
    return map_.holds(key_of_range(owner, range), range.prefix);
  });
}

FlowTables::FlowTables(const std::string& prefix, uint32_t flows_max, const Warn& warn)
    : open(flow_table(prefix + kOpenFlowsFile, sizeof(flow_state), flows_max)),
      excess(flow_table(prefix + kExcessFlowsFile, sizeof(flow_state), flows_max)),
      brief(flow_table(prefix + kBriefFlowsFile, sizeof(flow_state), flows_max / 2)),
      unproven(flow_table(prefix + kHalfOpenFlowsFile, sizeof(half_open), flows_max / 4)),
      fragments("skep_fragments", BPF_MAP_TYPE_LRU_HASH, kFragmentsMax),
      total_growth("skep_growth", BPF_MAP_TYPE_ARRAY, 1),
      client_growth("skep_clients", BPF_MAP_TYPE_LRU_HASH, kClientsMax),
      counts(lasting_map(prefix + kFlowCountsFile, {BPF_MAP_TYPE_PERCPU_ARRAY, sizeof(uint32_t),
                                                    sizeof(flow_counts), counters})),
      own_counts_(counts_by_cpu(counted_by_driver)) {
  const auto capacity = static_cast<int32_t>(describe_map(open.descriptor()).max_entries);
  const flow_counts so_far = total();
  const auto held = static_cast<int64_t>(so_far.added[phase_open] - so_far.deleted[phase_open] +
                                         so_far.added[phase_excess] - so_far.deleted[phase_excess]);
  // The table of open flows is an LRU map, so a flood of new flows could evict an idle connection
  // before its next TCP keepalive. To prevent that, the table may grow by only a quarter of its
  // capacity per 73 minutes (growth_period_shift in bpf/flows.h). `room` is how many more entries
  // fit without any eviction. It is based on half the capacity, because an LRU map evicts before it
  // is full: each CPU keeps some free entries for itself.
  const auto room = static_cast<int32_t>(std::max<int64_t>(capacity / 2 - held, -1));
  total_growth.put(0, {.entries_max = capacity / 4, .room = room, .crowded = room < 0});
  sweeper_ = std::jthread([this, warn](const std::stop_token& stop) {
    try {
      sweep(stop);
    } catch (const std::exception& error) {
      warn(std::string("idle flows are no longer evicted first: ") + error.what());
    }
  });
}

void FlowTables::sweep(const std::stop_token& stop) {
  const uint64_t capacity = describe_map(brief.descriptor()).max_entries;
  uint64_t due = 0;  // the count of added flows at which the table may need room again
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  std::chrono::nanoseconds pause = kSweepPause;
  while (!stopped.wait_for(lock, stop, pause, [&] { return stop.stop_requested(); })) {
    const auto began = std::chrono::steady_clock::now();
    uint64_t added = 0;
    for (const flow_counts& one : counts_by_cpu(counted_by_programs))
      added += one.added[phase_brief];
    if (added >= due) {
      // Evict down to five eighths of the table, and return when it may be three quarters full.
      const uint64_t held = evict_idle(capacity * 5 / 8);
      due = added + std::max(capacity * 3 / 4, held) - held;
    }
    const auto free_quarters = static_cast<int64_t>(1 + (due - added) * 4 / capacity);
    pause =
        kSweepPause * free_quarters + (std::chrono::steady_clock::now() - began) * kPausesPerSweep;
  }
}

uint64_t FlowTables::evict_idle(uint64_t keep) {
  std::map<uint16_t, std::vector<flow_key>, std::greater<>> by_idle_s;
  const auto idle_s = [](const flow_state& state) {
    return static_cast<uint16_t>(kernel_seconds() - state.used_s);
  };
  uint64_t held = 0;
  brief.for_each([&](const flow_key& key, const flow_state& state) {
    ++held;
    if (const uint16_t idle = idle_s(state); idle >= kIdleSecondsMin)
      by_idle_s[idle].push_back(key);
  });
  for (const auto& [idle, keys] : by_idle_s) {
    for (const flow_key& key : keys) {
      if (held <= keep) return held;
      const std::optional<flow_state> state = brief.find(key);
      if (state && idle_s(*state) < idle) continue;  // it was used since the scan
      brief.erase(key);  // not counted as deleted, so stats() reports an eviction
      --held;
    }
  }
  return held;
}

std::vector<flow_counts> FlowTables::counts_by_cpu(uint32_t counter) const {
  const int cpus = checked(libbpf_num_possible_cpus(), "count the processors");
  std::vector<flow_counts> by_cpu(static_cast<size_t>(cpus));
  checked(bpf_map_lookup_elem(counts.get(), &counter, by_cpu.data()), "read an eBPF map");
  return by_cpu;
}

flow_counts FlowTables::total() const {
  flow_counts sum = own_counts_.front();
  for (const flow_counts& one : counts_by_cpu(counted_by_programs)) {
    for (size_t phase = 0; phase < size_t{flow_phases}; ++phase) {
      sum.added[phase] += one.added[phase];
      sum.deleted[phase] += one.deleted[phase];
    }
  }
  return sum;
}

void FlowTables::save_own_counts() const {
  const uint32_t counter = counted_by_driver;
  checked(bpf_map_update_elem(counts.get(), &counter, own_counts_.data(), BPF_ANY),
          "write to an eBPF map");
}

bool FlowTables::add(flow_phase phase, const flow_key& key, const flow_state& state) {
  const int result = bpf_map_update_elem(table(phase).descriptor(), &key, &state, BPF_NOEXIST);
  if (result == -EEXIST) return false;
  checked(result, "write to an eBPF map");
  ++own_counts_.front().added[phase];
  save_own_counts();
  return true;
}

void FlowTables::erase(flow_phase phase, const flow_key& key) {
  if (bpf_map_delete_elem(table(phase).descriptor(), &key) != 0) return;
  ++own_counts_.front().deleted[phase];
  save_own_counts();
}

// The kernel evicts flows from a full map without telling us. So their number is computed: the
// flows added before this scan, minus those deleted on purpose, minus those still in the map.
std::vector<sdk::LbTableStats> FlowTables::stats(const std::string& owner) const {
  const flow_counts before = total();
  const uint32_t now_s = kernel_seconds();
  std::array<int64_t, flow_phases> entries = {};
  int64_t expired = 0;
  open.for_each([&](const flow_key&, const flow_state&) { ++entries[phase_open]; });
  excess.for_each([&](const flow_key&, const flow_state&) { ++entries[phase_excess]; });
  brief.for_each([&](const flow_key&, const flow_state&) { ++entries[phase_brief]; });
  unproven.for_each([&](const flow_key&, const half_open& flow) {
    ++entries[phase_half_open];
    if (static_cast<int32_t>(now_s - flow.seen_s) > half_open_s_max) ++expired;
  });
  const flow_counts after = total();
  const auto of = [&](flow_phase phase, int map, const char* name) {
    const int64_t kept = static_cast<int64_t>(before.added[phase] - after.deleted[phase]);
    const int64_t capacity = describe_map(map).max_entries;
    return sdk::LbTableStats{owner + ": " + name,
                             entries[phase] - (phase == phase_half_open ? expired : 0), capacity,
                             std::max<int64_t>(0, kept - entries[phase])};
  };
  return {of(phase_open, open.descriptor(), "connections"),
          of(phase_excess, excess.descriptor(), "excess"),
          of(phase_half_open, unproven.descriptor(), "half-open"),
          of(phase_brief, brief.descriptor(), "UDP and closed")};
}

SharedMaps::SharedMaps(std::filesystem::path run_dir, uint32_t flows_max, Warn warn)
    : adopted(std::filesystem::exists(run_dir / kTargetPortsFile)),
      target_ports(lasting_map(run_dir / kTargetPortsFile,
                               {BPF_MAP_TYPE_ARRAY, sizeof(uint32_t), sizeof(port_flags), 1})),
      frontends("skep_frontends", BPF_MAP_TYPE_HASH, kFrontendsMax),
      pages("skep_pages", BPF_MAP_TYPE_HASH, kPagesMax),
      backends("skep_backends", BPF_MAP_TYPE_HASH, kBackendsMax),
      targets("skep_targets", BPF_MAP_TYPE_HASH, kTargetsMax),
      ranges("skep_ranges"),
      run_dir_(std::move(run_dir)),
      flows_max_(flows_max),
      warn_(std::move(warn)) {}

void SharedMaps::forget(const std::filesystem::path& run_dir) {
  for (const char* const file :
       {kOpenFlowsFile, kExcessFlowsFile, kBriefFlowsFile, kHalfOpenFlowsFile, kFlowCountsFile}) {
    std::filesystem::remove(run_dir / file);
    std::filesystem::remove(run_dir / (std::string(kPortsPrefix) + file));
  }
  std::filesystem::remove(run_dir / kTargetPortsFile);
}

FlowTables& SharedMaps::port_flows() {
  if (!port_flows_) port_flows_.emplace((run_dir_ / kPortsPrefix).string(), flows_max_, warn_);
  return *port_flows_;
}

FlowTables& SharedMaps::overlay_flows() {
  if (!overlay_flows_) overlay_flows_.emplace((run_dir_ / "").string(), flows_max_, warn_);
  return *overlay_flows_;
}

}  // namespace skep::lb_ebpf
