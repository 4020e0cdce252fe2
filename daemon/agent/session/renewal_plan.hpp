// When this node asks for its next certificate: by the certificate's dates, or because the managers
// want another role or root (core/identity/renewal.hpp).
//
// The leader issues certificates and judges them, so only its clock counts. A node whose own clock
// is wrong renews neither too late nor all the time. When the leader's clock is set, the plan is
// made again, and a certificate from the future is replaced.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/identity/renewal.hpp"
#include "daemon/agent/session/session.hpp"

namespace skep::agent {

class RenewalPlan {
 public:
  // Borrows `options`, for the present credentials and the clock.
  explicit RenewalPlan(const SessionOptions& options)
      : renewal(options.credentials.life, options.credentials.draw), options_(options) {}

  // The leader's time; this node's own until a leader has told it.
  model::WallTime now() const {
    return told_ ? told_ + (base::mono_now() - told_at_) : options_.clock();
  }

  // Takes the time from a leader's message, and ignores zero. Returns whether the plan is a new
  // one.
  bool take_time(model::WallTime time) {
    if (!time) return false;
    const bool stepped = !told_ || std::chrono::abs(time - now()) > kStepMin;
    told_ = time;
    told_at_ = base::mono_now();
    if (stepped) start_over({});
    return stepped;
  }

  // Plans for the present certificate. If that isn't the wanted one, a renewal is due after
  // `delay`.
  void start_over(model::Nanoseconds delay = kRetryDelay) {
    const pki::NodeCredentials& mine = options_.credentials;
    renewal = identity::Renewal(mine.life, mine.draw);
    if (now() < mine.life.not_before)
      renewal.want("its certificate is dated in the future", now() + delay);
    compare_with_wanted(delay);
  }

  // An issuer change can wait, since it reaches all nodes at once. A role change is urgent.
  void compare_with_wanted(model::Nanoseconds delay) {
    const pki::NodeCredentials& mine = options_.credentials;
    if (wanted_role && *wanted_role != mine.identity.role) {
      renewal.want(*wanted_role == model::NodeRole::manager
                       ? "this node is being promoted to manager"
                       : "this node is being demoted to worker",
                   now() + std::min(delay, kRetryDelay));
    } else if (wanted_issuer && *wanted_issuer != mine.issuer) {
      renewal.want("the cluster is rotating its root certificate", now() + delay);
    }
  }

  identity::Renewal renewal;  // its times are those of now()
  // The role and the issuer that the managers last asked for.
  std::optional<model::NodeRole> wanted_role;
  std::optional<model::Issuer> wanted_issuer;

 private:
  // The pause after a renewal that didn't return the wanted certificate. The rows may still be
  // propagating.
  static constexpr model::Nanoseconds kRetryDelay = std::chrono::seconds(10);
  static constexpr model::Nanoseconds kStepMin =
      std::chrono::minutes(1);  // no message is this late

  const SessionOptions& options_;
  model::WallTime told_;
  std::chrono::nanoseconds told_at_{};  // monotonic
};

}  // namespace skep::agent
