// Parses a schedule. One that is accepted must have a next time, or the planner would hang.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/schedule.hpp"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace model = skep::model;
  const auto schedule = model::parse_schedule({reinterpret_cast<const char*>(data), size});
  if (!schedule) return 0;
  const model::WallTime now{1'800'000'000'000'000'000};
  SKEP_ASSERT(model::next_time(*schedule, *model::only_utc("UTC"), now) > now, "it lies ahead");
  return 0;
}
