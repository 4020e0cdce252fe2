// Redacts a plugin's configuration for display by hiding the values that its schema marks as
// secret.
//
// The mark ("secret": true) applies wherever the schema describes the field: in properties, in
// pattern properties (whether or not the pattern matches), in items, behind a reference, or in any
// alternative. A value that no schema describes is shown, so authors must mark their secrets.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/drivers/driver_host.hpp"

namespace skep::drivers {

// Both arguments are JSON text; `schema` may be empty. Returns `config` with secrets replaced by
// "(hidden)", or "{}" if `config` is not valid JSON.
std::string shown_config(const std::string& config, const std::string& schema);
// Hides the secrets in `config` using the schema in `facts`. Returns "null" while the driver's
// schema is unknown, since secrets can't be identified without it.
std::string shown_config(const std::string& config, const DriverFacts& facts);

}  // namespace skep::drivers
