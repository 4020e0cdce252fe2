// The node label with which an administrator approves the renewal of a certificate that expired
// over a year ago (core/identity/expiry.hpp). Its only value is "true".
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::model {

inline constexpr char kRenewalLabel[] = "skep.renew";

}  // namespace skep::model
