// The gate of one network namespace: nftables rules that drop all but loopback once a lease has run out.
//
// The kernel shuts it, so that needs no living process. Connections survive, and go on when it opens again. The rules stay
// when this object goes. Needs root, and a process with one thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "core/base/result.hpp"
#include "features/fence/rules/duty.hpp"

struct nft_ctx;

namespace skep::fence {

class Gate {
 public:
  Gate(model::FenceId fence, std::string path);

  // Whether a namespace of a container is at the path now.
  bool has_namespace() const;
  // Installs the gate if need be, and has it open for `rest`. If that isn't positive, an old gate keeps its lease, and a
  // new one is shut.
  Status keep(model::Nanoseconds rest);
  Status remove();

 private:
  Status enter();
  Status run(const std::string& commands);

  std::string table_, path_;
  std::string identity_;  // of the namespace in which `context_` has its socket
  std::unique_ptr<nft_ctx, void (*)(nft_ctx*)> context_;
  bool is_installed_ = false;
};

}  // namespace skep::fence
