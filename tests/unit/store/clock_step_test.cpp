// What a step of the leader's clock does to the stored times.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/clock_step.hpp"

#include <catch2/catch.hpp>

#include "core/store/store.hpp"
#include "core/store/transaction_codec.hpp"

namespace skep::store {

using namespace std::chrono_literals;

constexpr model::WallTime kBeforeStep{1'800'000'000'000'000'000};

TEST_CASE("a wait has as long to go after a step of the clock as before") {
  const model::WallTime to = kBeforeStep + std::chrono::days(GENERATE(-365, 365));
  model::Node node{.id = {{1, 1}}};
  node.status.down_since = kBeforeStep + -20s;
  model::Task task{.id = {{2, 1}}};
  task.start_at = kBeforeStep + 5s;
  model::Operation hold{.id = {{3, 1}}};
  hold.expires_at = kBeforeStep + 30s;
  Store store;
  store.apply(1, {kBeforeStep + -1s, {upsert(node), upsert(task), upsert(hold)}, {}});
  const auto earlier = store.snapshot();

  store.apply(2, decode_transaction(encode(Transaction{to, {}, {}, kBeforeStep})).value());
  CHECK(store.get(node.id)->status.down_since == to + -20s);
  CHECK_FALSE(store.get(node.id)->status.away_until);
  CHECK(store.get(node.id)->meta.created_at == to + -1s);
  CHECK(store.get(task.id)->start_at == to + 5s);
  CHECK(store.get(task.id)->meta.created_at == to + -1s);
  CHECK(store.get(hold.id)->expires_at == to + 30s);
  CHECK(earlier->get(task.id)->start_at == task.start_at);
  Store loaded;
  loaded.load(2, store.dump());
  CHECK(std::chrono::abs(loaded.last_time() - to) <= 1s);
}

TEST_CASE("a step of the clock keeps the order of times, and leaves old ones alone") {
  const ClockStep step{
      kBeforeStep, kBeforeStep + std::chrono::seconds(GENERATE(-30'000'000, -6, 6, 30'000'000))};
  model::WallTime later = kBeforeStep;
  for (model::Nanoseconds age = 1ms; age < std::chrono::years(5); age *= 2) {
    const model::WallTime time = kBeforeStep + -age;
    CHECK(step.timer(time) < step.timer(later));
    CHECK(step.date(time) < std::min(step.date(later), step.to));
    later = time;
  }
  CHECK(step.timer(later) == later);
  CHECK(step.date(later) == later);
}

TEST_CASE("rollouts, data and answers keep their age after a step of the clock") {
  const model::WallTime to = kBeforeStep + std::chrono::days(GENERATE(-365, 365));
  model::Service service{.id = {{1, 1}}};
  service.rollout.emplace().started_at = kBeforeStep + -20s;
  const model::Data data{.id = {{2, 1}}, .since = kBeforeStep + -1s};
  const auto answer = std::make_shared<const AnsweredRequest>(AnsweredRequest{.id = {{3, 1}}});
  Store store;
  store.apply(1, {kBeforeStep + -1s, {upsert(service), upsert(data)}, {answer}});

  store.apply(2, Transaction{to, {}, {}, kBeforeStep});
  CHECK(store.get(service.id)->rollout->started_at == to + -20s);
  CHECK(store.get(data.id)->since == to + -1s);
  REQUIRE(store.answered(answer->id));
  CHECK(store.answered(answer->id)->at == to + -1s);
}

}  // namespace skep::store
