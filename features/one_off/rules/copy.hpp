// The spec of the short-lived service that runs one command in the place of another. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/where.hpp"

namespace skep::one_off {

// How the command differs from the service's own process. Empty fields keep the service's values.
struct Process {
  std::vector<std::string> args{};
  std::vector<std::string> entrypoint{};
  std::vector<std::string> env{};  // "K=V"
  std::string user{};
  std::string working_dir{};
  bool tty = false;
  bool has_input = false;
};

// Returns the spec of a copy of `service` that runs `process` once, on the node with the data of the
// service's first replica. `suffix` makes its name unique. Errors: unavailable if that node can't run
// it; conflict if it would be a second server on the service's data.
Result<model::ServiceSpec> copy_for(const store::View& view, const model::Service& service,
                                    const Process& process, const std::string& suffix);

// The claims of the service's first replica that lead its copy to the same volumes.
std::vector<data::ClaimRow> claims_for(const store::View& view, const model::Service& service,
                                       const model::ServiceSpec& copy);

}  // namespace skep::one_off
