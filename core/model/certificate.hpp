// The certificates of HTTPS sites, and the requests that change them (features/https/rules/certificates.hpp).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

// The values of Certificate::issuer for one that an administrator has imported, and for one that
// the private CA has signed.
inline constexpr const char* kImportedIssuer = "imported";
inline constexpr const char* kPrivateIssuer = "private";

using CertificateId = Id<struct CertificateTag>;

// What is public about a site's certificate, and the state of the order for the next one.
struct Certificate {
  CertificateId id{};
  Meta meta{};
  std::vector<std::string> hosts{};  // sorted; only an imported one has several
  std::string issuer{};              // see above, or an ACME directory's URL; empty: none yet
  WallTime not_before{};             // these two are by the issuer's clock
  WallTime not_after{};
  WallTime stored_at{};        // this and `ordered_at` are by the leader's clock
  WallTime ordered_at{};       // when the last order began
  uint32_t orders = 0;         // begun since `stored_at`
  bool renewal_asked = false;  // by `skep https renew`
  std::string problem{};       // why the last try failed; may quote the CA
  SecretId secret{};           // with the chain and the key; none until one was issued
  ServiceId dns_job{};         // of the last order by DNS-01; a failed one is kept for its log
  SecretId next_key{};  // for the certificate that `dns_job` is ordering; none once it has ended
  bool operator==(const Certificate&) const = default;
};

// A request about HTTPS. Each kind reads only the members that name it.
struct HttpsChange {
  enum class Kind : uint32_t {
    setup,
    store,
    renew,
    remove,
    rotate,
    begin_dns,
    fail_dns,
    note_failing
  };
  Kind kind = Kind::setup;
  HttpsSettings settings{};               // setup
  HttpsCredentials credentials{};         // setup
  HttpsKeys keys{};                       // rotate; setup, unless the cluster has its keys
  std::string name{};                     // renew, remove, begin_dns, fail_dns
  std::string request_pem{};              // begin_dns: the CSR, whose key is in `pem`
  std::string problem{};                  // fail_dns
  std::vector<std::string> services{};    // note_failing: see Cluster::failing_sites
  std::vector<FailingService> failing{};  // note_failing
  std::vector<RequestCount> counts{};     // note_failing: since the last such write
  std::vector<std::string> hosts{};       // store, as are all that follow; see Certificate
  std::string issuer{};
  WallTime not_before{};
  WallTime not_after{};
  std::string pem{};  // the chain and the key; secret
  bool operator==(const HttpsChange&) const = default;
};

}  // namespace skep::model
