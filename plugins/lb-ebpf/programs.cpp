// Loads the embedded eBPF programs with libbpf, and binds them to maps that the driver has created.
// SPDX-License-Identifier: Apache-2.0
#include "programs.hpp"

#include <bpf/libbpf.h>

#include <span>

extern "C" const char skep_mesh_begin[], skep_mesh_end[], skep_mesh_conntrack_begin[],
    skep_mesh_conntrack_end[], skep_overlay_begin[], skep_overlay_end[];

namespace skep::lb_ebpf {
namespace {

std::span<const char> bytes_of(Programs::Object object) {
  switch (object) {
    case Programs::Object::mesh:
      return {skep_mesh_begin, skep_mesh_end};
    case Programs::Object::mesh_conntrack:
      return {skep_mesh_conntrack_begin, skep_mesh_conntrack_end};
    case Programs::Object::overlay:
      return {skep_overlay_begin, skep_overlay_end};
  }
  return {};
}

}  // namespace

Programs::Programs(Object object, SharedMaps& shared, std::map<std::string, int> maps)
    : object_(bpf_object__open_mem(bytes_of(object).data(), bytes_of(object).size(), nullptr),
              bpf_object__close) {
  checked(object_ ? 0 : -1, "read the embedded eBPF programs");
  const FlowTables& flows =
      object == Object::overlay ? shared.overlay_flows() : shared.port_flows();
  maps.insert({{"open_flows", flows.open.descriptor()},
               {"excess_flows", flows.excess.descriptor()},
               {"total_growth", flows.total_growth.descriptor()},
               {"client_growth", flows.client_growth.descriptor()},
               {"brief_flows", flows.brief.descriptor()},
               {"half_open_flows", flows.unproven.descriptor()},
               {"flow_counts", flows.counts.get()},
               {"fragments", flows.fragments.descriptor()},
               {"target_ports", shared.target_ports.descriptor()},
               {"targets", shared.targets.descriptor()},
               {"ranges", shared.ranges.descriptor()},
               {"frontends", shared.frontends.descriptor()},
               {"pages", shared.pages.descriptor()},
               {"backends", shared.backends.descriptor()}});
  bpf_map* map = nullptr;
  bpf_object__for_each_map(map, object_.get()) {
    // The compiler may add a section of constants, which libbpf handles itself.
    if (bpf_map__is_internal(map)) continue;
    checked(bpf_map__reuse_fd(map, maps.at(bpf_map__name(map))), "hand a map to the eBPF programs");
  }
  // On failure libbpf prints the verifier's reasons to standard error.
  checked(bpf_object__load(object_.get()), "load the eBPF programs");
}

int Programs::descriptor(const char* name) const {
  return bpf_program__fd(bpf_object__find_program_by_name(object_.get(), name));
}

std::optional<std::string> missing_kernel_feature() {
  if (libbpf_probe_bpf_prog_type(BPF_PROG_TYPE_SCHED_CLS, nullptr) != 1) {
    return "can't load eBPF programs for tc: that needs root and CONFIG_BPF_SYSCALL";
  }
  // Our programs pass pointers to global eBPF functions, which needs Linux 5.12. That feature can't
  // be probed, so probe for the helper bpf_check_mtu, which came in the same release.
  if (libbpf_probe_bpf_helper(BPF_PROG_TYPE_SCHED_CLS, BPF_FUNC_check_mtu, nullptr) != 1) {
    return "the eBPF programs need Linux 5.12";
  }
  return std::nullopt;
}

}  // namespace skep::lb_ebpf
