// State serialisation is complete and deterministic, and detects damage.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <random>

#include "core/store/state_codec.hpp"
#include "core/store/transaction_codec.hpp"
#include "tests/unit/codec/samples.hpp"
#include "tests/unit/runner.hpp"
#include "tests/unit/store/rows.hpp"

using namespace skep;
using namespace skep::test;

namespace {

void fill(store::Store& store, uint64_t tasks) {
  apply(store, at(0), [&](auto& draft) {
    draft.put(samples::cluster());
    draft.put(samples::node());
    draft.put(samples::network());
    draft.put(samples::config());
    draft.put_spec({samples::service().id, 4}, samples::service_spec());
    draft.put_spec({samples::service().id, 3}, samples::service_spec());
    draft.put(samples::service());
    draft.put(samples::task());
    draft.answer(request(1), std::string("made"));
    draft.put_spec({{{1, 1}}, 1}, spec("web"));
    draft.put(service(1, "web"));
    for (uint64_t i = 1; i <= tasks; ++i) draft.put(task(i, 1, i));
  });
}

}  // namespace

TEST_CASE("any state round-trips through bytes") {
  store::Store store;
  fill(store, 3'000);
  const std::string bytes = store::encode(store.dump());
  auto state = store::decode_state(bytes);
  REQUIRE(state);
  store::Store loaded;
  loaded.load(9, std::move(*state));
  CHECK(store::encode(loaded.dump()) == bytes);
  CHECK(loaded.applied_index() == 9);
  CHECK(loaded.task_count() == 3'001);
  CHECK(*loaded.cluster() == *store.cluster());
  CHECK(*loaded.config(samples::config().id) == *store.config(samples::config().id));
  CHECK(*loaded.spec({samples::service().id, 4}) == samples::service_spec());
  CHECK(loaded.by_name<model::Config>("site.conf"));
  size_t of_node = 0;
  loaded.each_task_of_node(samples::task().node, [&](const auto&) { ++of_node; });
  CHECK(of_node == 1);
}

TEST_CASE("a state is written in pieces, and a failing sink stops it") {
  store::Store store;
  fill(store, 20'000);
  std::string joined;
  size_t pieces = 0;
  REQUIRE(store::encode(store.dump(), [&](std::string_view piece) -> Status {
    ++pieces;
    joined += piece;
    return {};
  }));
  CHECK(pieces > 3);
  CHECK(joined == store::encode(store.dump()));
  pieces = 0;
  const Status full = store::encode(store.dump(), [&](std::string_view) -> Status {
    ++pieces;
    return fail(ErrorKind::exhausted, "the disk is full");
  });
  REQUIRE_FALSE(full);
  CHECK(full.error().message == "the disk is full");
  CHECK(pieces == 1);
}

TEST_CASE("a state truncated anywhere is refused") {
  store::Store store;
  fill(store, 600);
  const std::string bytes = store::encode(store.dump());
  for (size_t length = 0; length < bytes.size(); length += length < 200 ? 1 : 97) {
    REQUIRE_FALSE(store::decode_state(std::string_view(bytes).substr(0, length)));
  }
  REQUIRE_FALSE(store::decode_state(std::string_view(bytes).substr(0, bytes.size() - 4)));
  REQUIRE_FALSE(store::decode_state(bytes + "x"));
}

TEST_CASE("an unknown format is refused by its number") {
  std::string bytes = store::encode(store::State());
  REQUIRE(store::decode_state(bytes));
  bytes[11] = 9;
  CHECK(store::decode_state(bytes).error().message ==
        "state: format 9 is not known to this version; use the version of skep that wrote it");
}

TEST_CASE("a copy of the state is unaffected by later entries") {
  store::Store store;
  fill(store, 2'000);
  const store::State before = store.dump();
  const std::string bytes = store::encode(before);
  apply(store, at(5), [&](auto& draft) {
    for (uint64_t i = 1; i <= 1'000; ++i) draft.erase(task(i, 1, i).id);
    draft.put(service(2, "other"));
    draft.answer(request(2), std::string("later"));
  });
  CHECK(store::encode(before) == bytes);
  CHECK(store::encode(store.dump()) != bytes);
}

// Rows are added and removed randomly. Now and then a manager joins from a snapshot, so its tables
// and counts are built differently from the others'. Guard: load() counts spec references.
TEST_CASE("the same entries give the same bytes, however a manager got its state (trap 22)") {
  const auto seed = 1 + GENERATE(range(0u, skep::test::repeats(8)));
  CAPTURE(seed);
  std::mt19937 random(seed);
  std::vector<store::Store> managers(1);
  for (uint64_t index = 1; index <= 150; ++index) {
    store::Draft draft(managers[0]);
    for (int change = 0; change < 4; ++change) {
      const uint64_t number = 1 + random() % 24;
      const model::Service row = service(number, "s" + std::to_string(number));
      const model::Task one = task(1 + random() % 64, number, 1 + random() % 5);
      switch (random() % 5) {
        case 0:
          if (draft.service(row.id)) break;
          draft.put_spec({row.id, 1}, spec(row.name));
          draft.put(row);
          break;
        case 1:
          if (draft.service(row.id) && !draft.task(one.id)) draft.put(one);
          break;
        case 2:
          draft.put(node(number, "n" + std::to_string(number), "h"));
          break;
        case 3:
          if (draft.task(one.id)) draft.erase(one.id);
          break;
        default:
          if (const auto id = request(1 + random() % 1000); !draft.answered(id)) {
            draft.answer(id, "done");
          }
          break;
      }
    }
    const store::Transaction transaction = draft.transaction(at(static_cast<int64_t>(index) * 20));
    const auto sent = store::decode_transaction(store::encode(transaction));
    REQUIRE(sent);
    CHECK(store::encode(*sent) == store::encode(transaction));
    for (store::Store& manager : managers) manager.apply(index, *sent);
    const std::string bytes = store::encode(managers[0].dump());
    for (const store::Store& manager : managers) REQUIRE(store::encode(manager.dump()) == bytes);
    if (index % 50 != 0) continue;
    auto state = store::decode_state(bytes);
    REQUIRE(state);
    managers.emplace_back().load(index, std::move(*state));
  }
}
