// Asks one address for an ACME challenge, as a CA does, to see whether it leads to our proxy.
//
// Like Let's Encrypt, it follows a redirect to HTTPS and accepts any certificate there: a CDN may send
// every visitor that way. It follows no redirect to another name or path. Blocks for a few seconds at most.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

namespace skep::https {

// The body of the answer to the token "skep". Nullopt if nothing answers on port 80.
std::optional<std::string> fetch_challenge(const std::string& host, const std::string& address);

}  // namespace skep::https
