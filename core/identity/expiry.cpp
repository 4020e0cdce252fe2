// The rules for renewing an expired node certificate. An administrator approves a late renewal by
// setting a label on the node, which works with any client and needs the role `admin`.
// SPDX-License-Identifier: Apache-2.0
#include "core/identity/expiry.hpp"

#include "core/rules/validate.hpp"

namespace skep::identity {
namespace {

constexpr std::chrono::days kUnapprovedExpiryMax{365};

bool lacks_approval(const model::Node& node, model::Nanoseconds expired_for) {
  return expired_for > kUnapprovedExpiryMax && !node.spec.labels.contains(model::kRenewalLabel);
}

}  // namespace

bool is_replaced(const model::Node& node, const std::string& key_digest,
                 model::WallTime expires_at) {
  return !node.trust.key_digest.empty() && key_digest != node.trust.key_digest &&
         key_digest != node.issued_key_digest && expires_at <= node.certificate_expires_at;
}

Result<model::Node> readmit(model::Node node, const ExpiredCaller& caller) {
  if (caller.node_has_session) {
    return fail(
        ErrorKind::unavailable,
        "this node's certificate has expired, and is renewed once its other session has ended");
  }
  if (lacks_approval(node, caller.expired_for)) {
    return fail(ErrorKind::unauthenticated, "this node's certificate expired over a year ago: " +
                                                expiry_advice(node, caller.expired_for));
  }
  node.spec.labels.erase(model::kRenewalLabel);
  node.trust.key_digest = caller.key_digest;
  return node;
}

std::string expiry_advice(const model::Node& node, model::Nanoseconds expired_for) {
  if (!lacks_approval(node, expired_for)) return "it gets a new one when it reaches the leader";
  return "if the leader's clock is right, approve a new one on a manager with `skep node update "
         "--label-add " +
         std::string(model::kRenewalLabel) + "=true " + node.id.str() + "`";
}

}  // namespace skep::identity
