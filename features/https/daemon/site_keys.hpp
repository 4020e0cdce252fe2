// The keys and certificates of sites: the private CA, and the checks of a chain that is to be stored.
// All text is PEM. The functions block for about a millisecond, and may run on any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/certificate.hpp"

namespace skep::https {

// Generates the keys of both ACME accounts, and the private CA for sites.
Result<model::HttpsKeys> make_https_keys();

// Returns a certificate of the private CA for `host`, followed by its new key. It lasts 90 days.
Result<std::string> sign_site(const model::HttpsKeys& keys, const std::string& host,
                              model::WallTime now);

// Generates a key and a CSR for `name`, as the request that begins its order by DNS-01.
Result<model::HttpsChange> make_dns_order(const std::string& name);

// Makes the request that stores a site's chain and key, both of which `pem` must hold. Errors:
// invalid if they don't match, or are too weak for the proxy to load; too_large over 16 KiB.
Result<model::HttpsChange> read_site(std::string_view pem, std::string issuer);

// Returns the certificates in `pem`, without any key or other text. Errors: invalid if it has none.
Result<std::string> only_certificates(std::string_view pem);

}  // namespace skep::https
