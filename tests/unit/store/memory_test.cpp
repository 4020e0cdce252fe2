// What rows cost in memory.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/model/codec/codec.hpp"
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
  const auto counts = [&](const auto& row) { return codec::heap_bytes(row) >= large.size(); };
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

TEST_CASE("a snapshot keeps its rows and indexes while the store changes, and then frees them") {
  store::Store store;
  const model::Node alpha = node(1, "", "alpha");
  apply(store, at(0), [&](auto& draft) {
    draft.put(alpha);
    draft.put_spec({service(1, "web").id, 1}, spec("web"));
    draft.put(service(1, "web"));
    for (uint64_t i = 1; i <= 300; ++i) {
      model::Task row = task(i, 1, i);
      row.node = alpha.id;
      draft.put(row);
    }
  });
  std::shared_ptr<const store::View> snapshot = store.snapshot();
  apply(store, at(1), [&](auto& draft) {
    for (uint64_t i = 1; i <= 300; ++i) draft.erase(task(i, 1, i).id);
    draft.erase(service(1, "web").id);
    draft.put(node(1, "", "beta"));
  });
  const auto found_in = [&](const store::View& view) {
    size_t found = view.nodes_by_name("alpha").size();
    found += view.service_by_name("web") && view.spec_of(service(1, "web"));
    view.each_task_of_service(service(1, "web").id, [&](const auto&) { ++found; });
    view.each_task_of_slot(service(1, "web").id, 7, [&](const auto&) { ++found; });
    view.each_task_of_node(alpha.id, [&](const auto&) { ++found; });
    return found;
  };
  CHECK(found_in(store) == 0);
  CHECK(found_in(*snapshot) == 1 + 1 + 300 + 1 + 300);
  const std::weak_ptr<const model::Task> row = snapshot->task(task(1, 1, 1).id);
  snapshot.reset();
  CHECK(row.expired());
}
