// Loads the eBPF programs of an embedded object file into the kernel, for ingress or one overlay.
//
// Loading runs the kernel's verifier, the only slow part of this driver, so it is deferred until
// there is something to balance. An attached program stays in the kernel after its Programs object
// is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <string>

#include "maps.hpp"

struct bpf_object;

namespace skep::lb_ebpf {

class Programs {
 public:
  enum class Object { mesh, mesh_conntrack, overlay };

  // Loads the eBPF programs of `object` into the kernel. They use the maps in `shared`, and those
  // in `maps`, which gives a file descriptor for each map name in the eBPF source.
  Programs(Object object, SharedMaps& shared, std::map<std::string, int> maps);

  // The descriptor of the program with this function name; owned by this object.
  int descriptor(const char* name) const;

 private:
  std::unique_ptr<bpf_object, void (*)(bpf_object*)> object_;
};

// Returns why this process can't run the eBPF programs, or nullopt. Loads a tiny test program.
std::optional<std::string> missing_kernel_feature();

}  // namespace skep::lb_ebpf
