// Encodes and decodes a node's report for `skep net check`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::rpc {
class NetworkReport;
}  // namespace skep::rpc

namespace skep::transport {

void encode_report(const netcheck::NodeReport& report, rpc::NetworkReport* out);
// Errors: invalid, naming the field.
Result<netcheck::NodeReport> decode_report(const rpc::NetworkReport& from);

}  // namespace skep::transport
