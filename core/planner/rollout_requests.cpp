// Each request is fully validated before any row is written.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/rollout_requests.hpp"

namespace skep::planner {

Status begin_canary(store::Draft&, model::ServiceId, uint64_t, model::ServiceSpec, uint64_t) {
  return fail(ErrorKind::unimplemented, "not implemented");
}
Status promote_canary(store::Draft&, model::ServiceId) {
  return fail(ErrorKind::unimplemented, "not implemented");
}
Result<size_t> rebalance_service(store::Draft&, model::ServiceId, model::WallTime) {
  return fail(ErrorKind::unimplemented, "not implemented");
}

}  // namespace skep::planner
