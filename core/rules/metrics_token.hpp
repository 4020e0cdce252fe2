// The token that the TCP port for metrics asks for.
//
// It is an ordinary secret with a known name. So a Prometheus in the cluster can mount it, no command
// prints it, and backups have it. Nodes get only its digest (daemon/pki/token_digest.hpp).
//
// The rules: docs/reference/metrics.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::model {

inline constexpr char kMetricsSecret[] = "skep-metrics-token";
inline constexpr char kMetricsTokenCure[] =
    "create its token with `head -c 24 /dev/urandom | base64 | tee token | skep secret create "
    "skep-metrics-token -`, and let Prometheus send that as its bearer token";

}  // namespace skep::model
