// Orders by the challenge DNS-01, which a job makes by running lego.
//
// lego is somebody else's program, and needs the keys of the DNS provider. So it runs in a container on
// a manager, and gets only those keys, an ACME account of its own and a CSR. The certificate's key stays
// in the store. The job prints the certificate, and the leader reads it from the job's log. All of that
// is stored, so the next leader finishes an order that this one has begun.
//
// Orders keep the waits of certificates.hpp. Pure; any thread. See
// docs/internals/https.md#certificates.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/certificate.hpp"
#include "core/store/draft.hpp"

namespace skep::https {

// The image of lego's makers. `skep https setup` adds the digest that the registry reports for it.
inline constexpr const char* kDefaultLegoImage = "goacme/lego:v4.35.2";

// Validates the settings of DNS-01 and the credentials. Errors: invalid, which quotes no credential.
Status check_dns_settings(const model::HttpsSettings& settings,
                          const model::HttpsCredentials& credentials);

// What the leader should do about one name.
struct DnsStep {
  enum class Kind : uint8_t { begin, collect, fail };
  Kind kind = Kind::begin;
  std::string name{};
  store::Row<model::Task> task{};  // collect: its output is the certificate's chain
  std::string key_pem{};           // collect: of that certificate
  std::string problem{};           // fail: a sentence that any role may read
};

// The steps that are due now.
std::vector<DnsStep> dns_steps(const store::View& view, model::WallTime now);

// Records the order of `change`, and creates its job. Errors: conflict if it isn't due.
Status begin_dns_order(store::Draft& draft, const model::HttpsChange& change, model::IdSource& ids,
                       model::WallTime now);
// Ends the order for `name`, if there is one. A job that has failed stays, so that its log can be read.
// An empty `problem` means that the order is no longer needed.
Status fail_dns_order(store::Draft& draft, const std::string& name, const std::string& problem);
// Erases the job of `certificate` and its secrets, and clears their ids. The caller stores the row.
void erase_dns_job(store::Draft& draft, model::Certificate& certificate);

}  // namespace skep::https
