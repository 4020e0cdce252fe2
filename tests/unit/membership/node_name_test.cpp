// Tests that a node keeps its first name. A machine may be renamed, but its drivers' objects carry
// the old name.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/spare_file.hpp"

#include <catch2/catch.hpp>

#include "tests/unit/temporary_folder.hpp"

using namespace skep;
using membership::persistent_name;

TEST_CASE("a node keeps its original name") {
  const testing::TemporaryFolder folder;
  CHECK(persistent_name(folder.file("node-name"), "first").value() == "first");
  CHECK(persistent_name(folder.file("node-name"), "second").value() == "first");
  CHECK_FALSE(persistent_name(folder.file("no/such/folder"), "first"));
}
