// What rows cost in memory.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/store/rows.hpp"

using namespace skep;
using namespace skep::test;

// A history of changes once let one worker fill the managers' memory with replaced rows.
TEST_CASE("the store frees a row as soon as it is replaced") {
  store::Store store;
  apply(store, at(0), [](auto& draft) { draft.put(config(1, "a")); });
  const std::weak_ptr<const model::Config> first = store.config(config(1, "a").id);
  REQUIRE_FALSE(first.expired());
  apply(store, at(0), [](auto& draft) { draft.put(config(1, "b")); });
  CHECK(first.expired());
}

TEST_CASE("a row's size counts whichever field is large") {
  const std::string large(30'000, 'x');
  const auto counts = [&]<class T>(const T& row) {
    return store::Noun<T>::heap_bytes(row) >= large.size();
  };
  CHECK(counts(model::Node{.description = {.hostname = large}}));
  CHECK(counts(model::Node{.description = {.engine_labels = {{"key", large}}}}));
  CHECK(counts(model::Node{.description = {.plugins = {{"Volume", large}}}}));
  CHECK(counts(model::Node{.description = {.routes = std::vector<model::Cidr>(large.size())}}));
  CHECK(counts(model::Node{.trust = {.roots_pem = large}}));
  CHECK(counts(model::Task{.status = {.container = model::ContainerStatus{large}}}));
  CHECK(counts(model::Cluster{.spec = {.labels = {{"key", large}}}}));
  CHECK(counts(model::Network{.spec = {.options = {{"key", large}}}}));
  CHECK(counts(model::Config{.spec = {.labels = {{"key", large}}}}));
}
