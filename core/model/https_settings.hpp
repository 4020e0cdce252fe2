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
  std::vector<std::string> trusted{};  // CIDRs of the CDNs or load balancers in front of the proxy
  bool proxy_protocol = false;  // they name the client by the PROXY protocol, not X-Forwarded-For
  std::string dns_provider{};   // lego's name for it; empty: there is no DNS-01
  // DNS-01 proves these and the names below them. For `*.DOMAIN`, those share a wildcard certificate.
  std::vector<std::string> dns_domains{};
  std::vector<std::string> dns_resolvers{};  // for lego's checks, as HOST[:PORT]; empty: the node's
  std::string dns_image{};                   // of lego, with a digest
  bool operator==(const HttpsSettings&) const = default;
};

// The secrets that an administrator gives to `skep https setup`. The API never returns them.
struct HttpsCredentials {
  std::string dns_keys{};  // the DNS provider's variables, as lines of NAME=VALUE
  std::string eab_id{};    // of the CA's external account binding (RFC 8555, 7.3.4); empty: none
  std::string eab_key{};   // in base64url
  bool operator==(const HttpsCredentials&) const = default;
};

// The keys that the first `skep https setup` makes. Only `skep https rotate` replaces them.
struct HttpsKeys {
  std::string account_key_pem{};      // secret
  std::string thumbprint{};           // of the account's key (RFC 7638), in base64url
  std::string root_pem{};             // the private CA
  std::string root_key_pem{};         // secret
  std::string dns_account_key_pem{};  // of a second account, which only the DNS jobs use; secret
  // The keys of former accounts that the CA has yet to deactivate; secret.
  std::vector<std::string> retired_keys{};
  // What skepd shows to the proxy, so that it believes a relayed address. Every node has it.
  std::string relay_key{};
  bool operator==(const HttpsKeys&) const = default;
};

}  // namespace skep::model
