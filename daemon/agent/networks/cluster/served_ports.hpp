// A copy of the services that the balancer has in its scope `ingress`, for the next skepd.
//
// A new skepd can only replace the balancer's whole state. With this copy it can open a standalone
// container's port before a manager answers, and keep the services' ports. Each service is a file
// in the run folder, so the copy ends with the kernel's state, at a reboot. The folder is complete
// or missing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/endpoints/table.hpp"
#include "daemon/drivers/balancer_driver.hpp"

namespace skep::agent {

// Applies to the copy a change that the balancer gets. The default arguments empty the copy. A
// failure is logged, and leaves no copy until the next full change.
void save_served_ports(const std::string& run_dir,
                       const drivers::NumberedChange<drivers::LbService>& change = {},
                       const endpoints::Table& table = {});
// The entries of the services and their backends. Nullopt if there is no copy.
std::optional<std::vector<endpoints::Entry>> load_served_ports(const std::string& run_dir);

}  // namespace skep::agent
