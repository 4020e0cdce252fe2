// Decides when a node requests a new certificate.
//
// A certificate is renewed once, between 50 and 80 % of its lifetime. Nodes that were set up
// together therefore don't all renew at once, and a manager may be unavailable for days. The time
// is derived from the certificate itself, so a restart doesn't change it. The lifetime counts from
// the time of issue and excludes the backdating for slow clocks.
//
// Renewal is immediate when the certificate needs a different role or root. Failures are retried
// with a backoff that doubles from two seconds to five minutes. The shortest lifetime is an hour,
// and a fifth of that allows several attempts.
//
// Pure: the caller supplies the time. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "core/base/time.hpp"

namespace skep::identity {

// Certificates are backdated by this much to allow for slow clocks.
inline constexpr std::chrono::hours kBackdate{1};
inline constexpr std::chrono::seconds kRenewalPauseMin{2};
inline constexpr std::chrono::seconds kRenewalPauseMax{300};

// A certificate's validity period.
struct CertificateLife {
  model::WallTime not_before;
  model::WallTime not_after;
  bool operator==(const CertificateLife&) const = default;
};

// Returns the time to renew. `draw` is any uniformly distributed number.
model::WallTime renewal_time(const CertificateLife& life, uint64_t draw);

class Renewal {
 public:
  Renewal(const CertificateLife& life, uint64_t draw);

  // Makes renewal due at `when`, unless it is already due earlier. Does nothing if `why` equals the
  // previous call's, so reporting one reason repeatedly doesn't reset the backoff after failures.
  void want(const std::string& why, model::WallTime when);
  // Records a failed renewal attempt.
  void failed(model::WallTime now);

  model::WallTime due() const { return due_; }
  // The reason for the renewal, for the log: "the node is to be a manager", "renewal is due".
  const std::string& why() const { return why_; }

 private:
  uint64_t draw_;
  model::WallTime due_;
  std::string why_ = "renewal is due";
  int failures_ = 0;
};

}  // namespace skep::identity
