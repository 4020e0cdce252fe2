// One of the embedded object files, loaded into the kernel for one scope.
//
// Loading runs the kernel's verifier, the only slow step of this driver, so it is deferred until a
// scope has something to balance. An attached program stays in the kernel when this object is gone.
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

  // `maps` has the descriptors of those maps that aren't shared, by their names in the source.
  Programs(Object object, SharedMaps& shared, std::map<std::string, int> maps);

  // The descriptor of the program with this function name; owned by this object.
  int descriptor(const char* name) const;

 private:
  std::unique_ptr<bpf_object, void (*)(bpf_object*)> object_;
};

// Returns the reason if this process can't run the programs. Loads a program of two instructions.
std::optional<std::string> missing_kernel_feature();

}  // namespace skep::lb_ebpf
