// The cluster's settings and keys for HTTPS (features/https).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

namespace skep::model {

// What `skep https setup` sets.
struct HttpsSettings {
  // The URL of the ACME CA whose terms the administrator has accepted. Empty: there is no account.
  std::string directory{};
  std::string directory_ca{};  // PEM roots for the TLS of `directory`; empty: the machine's
  std::string email{};         // the account's contact; may be empty
  bool skip_check = false;     // order without checking that a name leads to the proxy
  std::vector<std::string> private_domains{};  // the private CA signs these, and names below them
  std::string image{};                         // of the proxy; empty: the one that comes with skep
  std::vector<std::string> entry_nodes{};      // constraints for the proxy; empty: the managers
  bool operator==(const HttpsSettings&) const = default;
};

// The keys that the first `skep https setup` makes. They never change, and only managers have them.
struct HttpsKeys {
  std::string account_key_pem{};  // secret
  std::string thumbprint{};       // of the account's key (RFC 7638), in base64url
  std::string root_pem{};         // the private CA
  std::string root_key_pem{};     // secret
  bool operator==(const HttpsKeys&) const = default;
};

}  // namespace skep::model
