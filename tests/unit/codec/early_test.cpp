// Tests what the sample db0a0262 doesn't have: each kind of a task's error, a failed backup, and a
// leader that dies while it completes the rows. The early fields are written by their numbers.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/early.hpp"

#include <catch2/catch.hpp>

#include "core/data/early.hpp"
#include "core/data/where.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/transaction.pb.h"
#include "core/store/split.hpp"
#include "core/store/transaction_codec.hpp"

namespace skep::store {
namespace {

using model::ConditionKind;

google::protobuf::UnknownFieldSet& by_number(google::protobuf::Message& message) {
  return *message.GetReflection()->MutableUnknownFields(&message);
}

template <class T>
T only_row_of(const proto::Entry& entry) {
  const Result<Transaction> decoded = decode_transaction(entry.SerializeAsString());
  REQUIRE(decoded);
  // What the present format makes of it must not be converted again.
  CHECK_FALSE(codec::convert_early_entry(encode(*decoded)));
  return *std::get<Upsert<T>>(decoded->changes.at(0)).row;
}

model::TaskStatus early_status(model::TaskState state, const std::string& error,
                               std::initializer_list<int> flags = {}) {
  proto::Entry entry;
  proto::Task& task = *entry.add_change()->mutable_task();
  codec::encode(model::Task{.id = {{1, 1}}, .service = {{2, 2}}, .slot = 1, .status = {state}},
                &task);
  if (!error.empty()) by_number(*task.mutable_status()).AddLengthDelimited(5, error);
  for (const int flag : flags) by_number(*task.mutable_status()).AddVarint(flag, 1);
  return only_row_of<model::Task>(entry).status;
}

}  // namespace

TEST_CASE("the error of an early task becomes a condition that its writer will clear") {
  using enum model::TaskState;
  const auto kind_of = [](model::TaskState state, const std::string& error,
                          std::initializer_list<int> flags = {}) {
    const model::TaskStatus status = early_status(state, error, flags);
    CHECK(status.error() == error);
    return status.conditions.all.at(0).kind;
  };
  CHECK(kind_of(pending, "no suitable node", {15}) == ConditionKind::fits_no_node);
  CHECK(kind_of(pending, "waiting for a task on a to stop") == ConditionKind::awaits_stop);
  CHECK(kind_of(pending, "waiting for node a") == ConditionKind::awaits_node);
  CHECK(kind_of(preparing, "the registry is silent") == ConditionKind::retrying);
  CHECK(kind_of(running, "log driver: refused") == ConditionKind::logs_undelivered);
  CHECK(kind_of(running, "the check has failed", {10}) == ConditionKind::probe_failed);
  CHECK(kind_of(rejected, "no longer meets constraints", {19}) == ConditionKind::misplaced);
  CHECK(kind_of(failed, "(x") == ConditionKind::failed);  // these bytes also parse as a condition
  CHECK(early_status(running, "doesn't listen on its port for skep.https: 80 81")
            .conditions.is_port_closed(81));
}

TEST_CASE("the flags of an early task keep their meanings") {
  using enum model::TaskState;
  const model::TaskStatus sick = early_status(running, "unhealthy container", {11});
  CHECK(sick.is_unhealthy());
  CHECK_FALSE(sick.interrupted);
  CHECK(early_status(shutdown, "", {20}).interrupted);
  const model::TaskStatus killed = early_status(failed, "task: non-zero exit (137)", {16, 17});
  CHECK(killed.conditions.all.at(0).causes ==
        model::ErrorCauses{.exit_code = true, .out_of_memory = true});
  CHECK(killed.reloaded_version == 0);
}

// The early format would be mistaken for a field with one of these numbers.
TEST_CASE("no field of a task's status reuses a number of the early format") {
  for (int number = 17; number <= 20; ++number)
    CHECK(proto::TaskStatus::descriptor()->FindFieldByNumber(number) == nullptr);
}

TEST_CASE("an early cluster keeps the failure of its last backup") {
  proto::Entry entry;
  proto::Cluster& row = *entry.add_change()->mutable_cluster();
  codec::encode(model::Cluster{.id = {{1, 1}}, .backups = {.location = "/backups"}}, &row);
  row.clear_notifications();
  by_number(*row.mutable_backups()).AddLengthDelimited(10, "the disk is full");
  by_number(*row.mutable_backups()).AddLengthDelimited(11, "data");
  const auto cluster = only_row_of<model::Cluster>(entry);
  CHECK(cluster.feature_level == codec::kEarlyLevel);
  CHECK(cluster.backups ==
        model::Backups{.location = "/backups", .runs = {{.failure = "the disk is full"}}});
}

TEST_CASE("early rows are completed although each leader dies after one raft entry") {
  constexpr uint64_t kVolumes = 5;
  const model::NodeId node{{3, 3}};
  Transaction early;
  early.changes = {upsert(model::Cluster{.id = {{1, 1}}, .feature_level = codec::kEarlyLevel}),
                   upsert(model::Node{.id = node})};
  for (uint64_t slot = 1; slot <= kVolumes; ++slot) {
    const std::string volume = "data" + std::to_string(slot);
    early.changes.push_back(
        upsert(model::VolumeClaim{{{4, slot}}, {}, "db", slot, volume, {}, {node}}));
  }
  Store store;
  store.apply(1, early);
  for (uint64_t recorded = 0; recorded <= kVolumes; ++recorded) {
    REQUIRE(data::is_early(store));
    CHECK(data::on(store, node).size() == recorded);
    Draft draft(store);
    data::complete_early_rows(draft);
    store.apply(recorded + 2, split(draft, {}, /*bytes_max=*/1).at(0).transaction);
  }
  CHECK(store.cluster()->feature_level == model::FeatureLevel::base);
}

}  // namespace skep::store
