// Maglev tables have even shares, are the same on every node, and change little when a backend is
// removed.
// SPDX-License-Identifier: Apache-2.0
#include "plugins/lb-ebpf/maglev.hpp"

#include <algorithm>
#include <catch2/catch.hpp>
#include <string>

namespace skep::lb_ebpf {
namespace {

std::vector<uint32_t> task_ids(size_t count) {
  std::vector<uint32_t> ids;
  for (size_t i = 0; i < count; ++i)
    ids.push_back(static_cast<uint32_t>(stable_hash("task-" + std::to_string(i))));
  return ids;
}

TEST_CASE("a service without backends has no table") {
  CHECK(maglev_table({}).empty());
}

TEST_CASE("backends have at least ten slots each, and differ by one at most") {
  const std::vector<uint32_t> ids = task_ids(GENERATE(1, 2, 7, 99, 100, 500));
  const std::vector<uint32_t> table = maglev_table(ids);
  const size_t share = table.size() / ids.size();
  CHECK(share >= 10);
  for (const uint32_t id : ids) REQUIRE(std::ranges::count(table, id) - share <= 1);
}

TEST_CASE("the table doesn't depend on the order of the backends") {
  const std::vector<uint32_t> ids = task_ids(10);
  CHECK(maglev_table(ids) == maglev_table({ids.rbegin(), ids.rend()}));
}

TEST_CASE("removing a backend moves few slots of the others") {
  std::vector<uint32_t> ids = task_ids(GENERATE(3, 10, 200));
  const std::vector<uint32_t> before = maglev_table(ids);
  const uint32_t removed = ids.back();
  ids.pop_back();
  const std::vector<uint32_t> after = maglev_table(ids);
  size_t moved = 0;
  for (size_t i = 0; i < before.size(); ++i) moved += before[i] != removed && before[i] != after[i];
  CHECK(moved < before.size() / 20);
}

TEST_CASE("the hash that flow tables store never changes") {
  CHECK(stable_hash("a") == 0x82b19d9cce9b625cu);
}

}  // namespace
}  // namespace skep::lb_ebpf
