// volume-btrfs with one mistake, for the kit's cases on snapshots.
// SPDX-License-Identifier: Apache-2.0
#include "skep/volume.h"
#include "tests/support/fakes/wrong/tampered.hpp"

namespace wrong_driver {

const char* const interfaces = SKEP_BASE_1 " " SKEP_VOLUME_1;
const char* const config_schema = R"({"type": "object"})";

const skep_instance* make(const skep_host* host) {
  using Table = skep_volume_1;
  const skep_instance* const instance = Tampered::load(host);
  if (instance == nullptr) return nullptr;
  if (wrong("keeps-snapshots"))
    Tampered::pretend<Table, &Table::remove_snapshot>(SKEP_VOLUME_1, "{}");
  if (wrong("never-reverts")) Tampered::pretend<Table, &Table::revert>(SKEP_VOLUME_1, "{}");
  if (wrong("receives-nothing")) Tampered::pretend<Table, &Table::receive>(SKEP_VOLUME_1, "{}");
  return instance;
}

}  // namespace wrong_driver
