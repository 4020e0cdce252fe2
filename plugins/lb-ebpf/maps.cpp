// The sizes of the maps, and how a flow table passes from one driver to the next.
// SPDX-License-Identifier: Apache-2.0
#include "maps.hpp"

#include <fstream>

#include "maglev.hpp"

namespace skep::lb_ebpf {
namespace {

static_assert(sizeof(flow_key) == 20 && sizeof(flow_state) == 32, "the flow tables are frozen");

// An unused entry of these three costs 16 bytes.
constexpr uint32_t kFrontendsMax = 32'768;
constexpr uint32_t kPagesMax = 16'384;
constexpr uint32_t kBackendsMax = 131'072;
// Fragmented datagrams in transit at one time.
constexpr uint32_t kFragmentsMax = 4'096;

constexpr const char* kOpenFlowsFile = "open-flows.id";
constexpr const char* kBriefFlowsFile = "brief-flows.id";
constexpr const char* kTargetPortsFile = "target-ports.id";

bpf_map_info describe_map(const Descriptor& map) {
  bpf_map_info info = {};
  uint32_t bytes = sizeof info;
  checked(bpf_obj_get_info_by_fd(map.get(), &info, &bytes), "inspect an eBPF map");
  return info;
}

Descriptor lasting_map(const std::filesystem::path& id_file, const MapShape& shape) {
  // An id from before a reboot may now belong to another map. The name tells them apart.
  const std::string name =
      "skep_" + std::to_string(static_cast<uint32_t>(stable_hash(id_file.native())));
  if (uint32_t id = 0; std::ifstream(id_file) >> id) {
    Descriptor kept(bpf_map_get_fd_by_id(id));
    if (kept.get() >= 0 && describe_map(kept).name == name) return kept;
  }
  Descriptor map = create_map(name, shape);
  write_number(id_file, describe_map(map).id);
  return map;
}

Descriptor flow_table(const std::filesystem::path& id_file, uint32_t entries_max) {
  return lasting_map(id_file,
                     {BPF_MAP_TYPE_LRU_HASH, sizeof(flow_key), sizeof(flow_state), entries_max});
}

}  // namespace

Descriptor create_map(const std::string& name, const MapShape& shape) {
  bpf_map_create_opts options = {.sz = sizeof options};
  if (shape.type == BPF_MAP_TYPE_HASH) options.map_flags = BPF_F_NO_PREALLOC;
  return Descriptor(checked(bpf_map_create(shape.type, name.c_str(), shape.key_bytes,
                                           shape.value_bytes, shape.entries_max, &options),
                            "create an eBPF map"));
}

SharedMaps::SharedMaps(const std::filesystem::path& run_dir, uint32_t flows_max)
    : adopted(std::filesystem::exists(run_dir / kOpenFlowsFile)),
      open_flows(flow_table(run_dir / kOpenFlowsFile, flows_max)),
      brief_flows(flow_table(run_dir / kBriefFlowsFile, flows_max / 2)),
      target_ports(lasting_map(run_dir / kTargetPortsFile,
                               {BPF_MAP_TYPE_ARRAY, sizeof(uint32_t), sizeof(port_flags), 1})),
      fragments("skep_fragments", BPF_MAP_TYPE_LRU_HASH, kFragmentsMax),
      frontends("skep_frontends", BPF_MAP_TYPE_HASH, kFrontendsMax),
      pages("skep_pages", BPF_MAP_TYPE_HASH, kPagesMax),
      backends("skep_backends", BPF_MAP_TYPE_HASH, kBackendsMax) {}

void SharedMaps::forget(const std::filesystem::path& run_dir) {
  std::filesystem::remove(run_dir / kOpenFlowsFile);
  std::filesystem::remove(run_dir / kBriefFlowsFile);
  std::filesystem::remove(run_dir / kTargetPortsFile);
}

}  // namespace skep::lb_ebpf
