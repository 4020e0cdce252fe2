// Saves the balancer's ingress services (published ports and backends) for a restart of skepd.
//
// A restarted skepd can only replace the balancer's whole state. With the saved services, it can
// open a standalone container's port before a manager answers, without closing the services' ports.
// Each service is a file in the run folder, so a reboot discards them along with the kernel's
// state. The saved list is either complete or missing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/endpoints/table.hpp"
#include "daemon/drivers/balancer_driver.hpp"

namespace skep::agent {

// Applies `change` to the copy of the balancer's ingress services that is saved in `run_dir`. The
// default arguments save an empty list. If a write fails, this logs a warning and deletes the copy;
// only a `change` with the full state creates it again.
void save_served_ports(const std::string& run_dir,
                       const drivers::NumberedChange<drivers::LbService>& change = {},
                       const endpoints::Table& table = {});
// Reads the services and backends that save_served_ports() wrote. Nullopt if none were saved.
std::optional<std::vector<endpoints::Entry>> load_served_ports(const std::string& run_dir);

}  // namespace skep::agent
