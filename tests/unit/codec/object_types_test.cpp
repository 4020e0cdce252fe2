// Each model type round-trips through bytes, and decoding errors name the field.
// SPDX-License-Identifier: Apache-2.0
#include <google/protobuf/text_format.h>

#include <catch2/catch.hpp>

#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/fields.hpp"
#include "core/model/codec/file.pb.h"
#include "core/model/codec/network.pb.h"
#include "core/model/codec/node.pb.h"
#include "core/model/codec/service.pb.h"
#include "core/model/codec/task.pb.h"
#include "core/model/codec/volume.pb.h"
#include "tests/unit/codec/samples.hpp"

namespace skep {
namespace {

template <class Proto, class Model>
std::string to_bytes(const Model& value) {
  Proto message;
  codec::encode(value, &message);
  return message.SerializeAsString();
}

template <class Proto, class Model>
void survives(const Model& value) {
  const std::string bytes = to_bytes<Proto>(value);
  Proto parsed;
  REQUIRE(parsed.ParseFromString(bytes));
  const Result<Model> back = codec::decode(parsed);
  REQUIRE(back.has_value());
  CHECK(*back == value);

  // Field 15000, a varint: what a newer version might write.
  const std::string newer = bytes + std::string("\xc0\xa9\x07\x01", 4);
  Proto with_unknown;
  REQUIRE(with_unknown.ParseFromString(newer));
  const Result<Model> still = codec::decode(with_unknown);
  REQUIRE(still.has_value());
  CHECK(*still == value);
}

// Checks that the sample sets every field. This catches a new .proto field that is missing from the
// sample or the codec.
void every_field_is_set(const google::protobuf::Message& message) {
  const google::protobuf::Descriptor* type = message.GetDescriptor();
  const google::protobuf::Reflection* reflection = message.GetReflection();
  for (int i = 0; i < type->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = type->field(i);
    INFO(field->full_name());
    if (field->is_repeated()) {
      CHECK(reflection->FieldSize(message, field) > 0);
    } else if (field->full_name() != "skep.proto.ServiceSpec.global" &&
               field->full_name() != "skep.proto.Resources.pids" &&
               field->full_name() != "skep.proto.UpdateConfig.parallelism") {
      CHECK(reflection->HasField(message, field));
    }
    if (field->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_MESSAGE &&
        !field->is_repeated() && reflection->HasField(message, field) &&
        field->message_type() != proto::TaskSpec::descriptor()) {  // that has its own test
      every_field_is_set(reflection->GetMessage(message, field));
    }
  }
}

// Gives every field of the message, and of its parts, a value that isn't the default.
void fill_every_field(google::protobuf::Message& message) {
  using Field = google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& access = *message.GetReflection();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const Field* field = message.GetDescriptor()->field(i);
    const bool list = field->is_repeated();
    const auto number = static_cast<uint32_t>(field->number());
    if (field->cpp_type() == Field::CPPTYPE_MESSAGE) {
      fill_every_field(list ? *access.AddMessage(&message, field)
                            : *access.MutableMessage(&message, field));
    } else if (field->cpp_type() == Field::CPPTYPE_STRING) {
      if (list) access.AddString(&message, field, field->name());
      if (!list) access.SetString(&message, field, field->name());
    } else {
      const bool is_switch =
          field->cpp_type() == Field::CPPTYPE_BOOL || field->cpp_type() == Field::CPPTYPE_ENUM;
      REQUIRE(google::protobuf::TextFormat::ParseFieldValueFromString(
          std::to_string(is_switch ? 1 : number), field, &message));
    }
  }
}

template <class Proto, class Model>
void sample_is_full(const Model& value) {
  Proto message;
  codec::encode(value, &message);
  every_field_is_set(message);
}

}  // namespace

TEST_CASE("every field of a task template's message is in the codec's tables") {
  proto::TaskSpec full;
  fill_every_field(full);
  proto::TaskSpec again;
  codec::encode(codec::decode(full).value(), &again);
  CHECK(again.DebugString() == full.DebugString());
}

TEST_CASE("every model type round-trips with all fields set") {
  survives<proto::Cluster>(samples::cluster());
  survives<proto::Node>(samples::node());
  survives<proto::NodeDescription>(samples::node().description);
  survives<proto::NodeStatus>(samples::node().status);
  survives<proto::Service>(samples::service());
  survives<proto::ServiceSpec>(samples::service_spec());
  survives<proto::TaskSpec>(samples::service_spec().task);
  survives<proto::Task>(samples::task());
  survives<proto::TaskStatus>(samples::task().status);
  survives<proto::Network>(samples::network());
  survives<proto::Config>(samples::config());
}

TEST_CASE("the samples leave no field of a message unset") {
  sample_is_full<proto::Cluster>(samples::cluster());
  sample_is_full<proto::Node>(samples::node());
  sample_is_full<proto::Service>(samples::service());
  sample_is_full<proto::ServiceSpec>(samples::service_spec());
  sample_is_full<proto::Task>(samples::task());
  sample_is_full<proto::Network>(samples::network());
  sample_is_full<proto::Config>(samples::config());
}

TEST_CASE("a cluster volume round-trips, and an unknown state is refused") {
  using namespace skep::model;
  const VolumeFailure failure{"down", 2, true};
  const VolumeAttachment attachment{{{3, 4}},
                                    "a",
                                    samples::node().description.cluster_drivers[0],
                                    AttachmentState::fenced,
                                    5,
                                    "{}",
                                    6,
                                    {{{{7, 8}}, VolumeUse::owns, UserState::leaving}},
                                    "busy",
                                    failure,
                                    1};
  const Topology zone{Labels{{"zone", "a"}}};
  const ClusterVolumeSpec spec{"data",
                               "rbd",
                               {{"size", "1G"}},
                               {{"tier", "gold"}},
                               "g",
                               VolumeScope::multi,
                               VolumeSharing::all,
                               NodeAvailability::drain,
                               1,
                               2,
                               {VolumeSecret{"key", "token"}},
                               {zone},
                               {zone}};
  const ClusterVolume volume{{{1, 2}},
                             samples::task().meta,
                             spec,
                             StorageState::ready,
                             "1",
                             6,
                             failure,
                             {{3, 4}},
                             5,
                             {attachment},
                             {{"monday", {9}, StorageState::ready, failure, "7"}},
                             {"db.1:/data"},
                             true,
                             {zone},
                             {{"key", "data"}},
                             "7"};
  survives<proto::ClusterVolume>(volume);
  sample_is_full<proto::ClusterVolume>(volume);
  proto::ClusterVolume message;
  codec::encode(volume, &message);
  message.mutable_attachments(0)->set_state(99);
  CHECK(codec::decode(message).error().message == "volume: attachments: state: unknown value 99");
}

TEST_CASE("an operation round-trips") {
  using namespace skep::model;
  const Operation move{{{1, 2}},
                       samples::task().meta,
                       {"data"},
                       {{3, 4}},
                       "a move",
                       true,
                       true,
                       {9},
                       {{9, 10}},
                       true,
                       Operation::Kind::move,
                       Operation::Step::ended,
                       {{5, 6}},
                       {{{7, 8}}},
                       2,
                       1,
                       "no room",
                       "a spare stays"};
  survives<proto::Operation>(move);
  sample_is_full<proto::Operation>(move);
}

TEST_CASE("news of a volume round-trips with its record") {
  using namespace skep::model;
  const ServiceMount mount{"db", 1, "shop", "data", "/data", {{"a", "b"}}, {9}};
  const VolumeNews news{VolumeNews::Kind::gone,
                        {{{1, 2}},
                         samples::task().meta,
                         "data",
                         {{3, 4}},
                         "node1",
                         Data::State::lost,
                         true,
                         true,
                         true,
                         true,
                         VolumeDriverConfig{"disk", {{"a", "b"}}},
                         {{"a", "b"}},
                         {mount},
                         "shop",
                         {{{{5, 6}}, "node2", DataCopy::State::spare}},
                         7,
                         {8},
                         {{9, 1}},
                         true}};
  survives<proto::VolumeNews>(news);
  sample_is_full<proto::VolumeNews>(news);
}

TEST_CASE("a standby and a change of it round-trip") {
  using namespace skep::model;
  const StandbyFailure failure{StandbyFailure::Kind::lacks_base, {{3, 4}}, "it broke"};
  const StandbyCopy copy{{{5, 6}}, "node2", 7, {8}, true, 9, true, {10}};
  const Standby row{{{1, 2}},
                    samples::task().meta,
                    "data",
                    {{3, 4}},
                    "node1",
                    "db.1",
                    {"db"},
                    Nanoseconds(1),
                    VolumeDriverConfig{"disk", {{"a", "b"}}},
                    2,
                    {3},
                    {4},
                    Nanoseconds(5),
                    {copy},
                    {{5, 6}},
                    1,
                    {{7, 8}},
                    failure,
                    1,
                    true,
                    {{9, 1}},
                    {{{9, 2}}},
                    {{11}},
                    "it went on"};
  survives<proto::Standby>(row);
  sample_is_full<proto::Standby>(row);
  const StandbyChange change{StandbyChange::Kind::end,
                             StandbyChange::Job::release,
                             {{row.id, 2, "zfs"}},
                             3,
                             {{5, 6}},
                             failure,
                             true};
  survives<proto::StandbyChange>(change);
  sample_is_full<proto::StandbyChange>(change);
}

TEST_CASE("a fence and a change of it round-trip") {
  using namespace skep::model;
  const Fence row{{{1, 2}},
                  samples::task().meta,
                  {{3, 4}},
                  {{{5, 6}}},
                  "key",
                  {"data"},
                  {{7, 8}},
                  Nanoseconds(8),
                  Nanoseconds(10),
                  Fence::Phase::over,
                  true,
                  true,
                  "it broke",
                  {{{5, 6}}},
                  {11},
                  {12}};
  survives<proto::Fence>(row);
  sample_is_full<proto::Fence>(row);
  const FenceChange change{
      row.id, Fence::Phase::lifting, Fence::Phase::over, "it broke", {{{5, 6}}}, {11}};
  survives<proto::FenceChange>(change);
  sample_is_full<proto::FenceChange>(change);
}

TEST_CASE("a volume claim round-trips, also before its first move") {
  model::VolumeClaim claim{{{1, 2}}, samples::task().meta, "db", 1,       "data",
                           {{7, 8}}, {{{3, 4}}, "b"},      "a",  {{5, 6}}};
  survives<proto::VolumeClaim>(claim);
  sample_is_full<proto::VolumeClaim>(claim);
  claim.moved_task = {};
  survives<proto::VolumeClaim>(claim);
}

TEST_CASE("absent optional parts stay absent") {
  model::Task task = samples::task();
  task.node = {};
  task.start_after = {};
  task.status.container.reset();
  survives<proto::Task>(task);
  survives<proto::ServiceSpec>(model::ServiceSpec{});
  model::Node node = samples::node();
  node.manager.reset();
  survives<proto::Node>(node);
}

TEST_CASE("a decoded spec has the settings of its labels") {
  proto::ServiceSpec message;
  codec::encode(
      model::ServiceSpec{.labels = {{"skep.depends-on", "db"}, {"skep.drain-time", "2s"}}},
      &message);
  const model::LabelSettings settings = codec::decode(message).value().settings;
  CHECK(settings.dependencies.at(0).service == "db");
  CHECK(settings.drain_time == std::chrono::seconds(2));
}

TEST_CASE("every mode survives") {
  model::ServiceSpec spec;
  spec.mode = GENERATE(model::Mode(model::Replicated{0}), model::Mode(model::Global()),
                       model::Mode(model::ReplicatedJob{0, 0}), model::Mode(model::GlobalJob()));
  survives<proto::ServiceSpec>(spec);
}

namespace next_version {

constexpr model::FeatureLevel kLevel{12};

struct Part {
  std::string colour;
  std::vector<Part> parts = {};
};

void fields(codec::LevelFinder& visit, const Part& value) {
  SKEP_NEW_FIELD(colour, kLevel, "a colour");
  SKEP_FIELD(parts);
}

TEST_CASE("a new field needs its level only when it is set, at any depth") {
  Part whole{.parts = std::vector<Part>(2)};
  codec::LevelFinder finder;
  fields(finder, whole);
  CHECK(finder.level == model::FeatureLevel::base);
  whole.parts[1].colour = "red";
  fields(finder, whole);
  CHECK(finder.level == kLevel);
  CHECK(std::string(finder.what) == "a colour");
}

}  // namespace next_version

TEST_CASE("every task state survives") {
  for (int number = 0; number <= 832; number += 32) {
    const auto state = static_cast<model::TaskState>(number);
    if (!proto::TaskState_IsValid(number)) continue;
    model::TaskStatus status = samples::task().status;
    status.state = state;
    survives<proto::TaskStatus>(status);
  }
}

TEST_CASE("an id of the wrong length is an error that names the field") {
  proto::Task message;
  codec::encode(samples::task(), &message);
  message.set_node("abc");
  const Result<model::Task> result = codec::decode(message);
  REQUIRE_FALSE(result.has_value());
  CHECK(result.error().kind == ErrorKind::invalid);
  CHECK(result.error().message == "task: node: an id is 16 bytes, this is 3");
}

TEST_CASE("a missing required id is an error") {
  proto::Service message;
  codec::encode(samples::service(), &message);
  message.clear_id();
  CHECK(codec::decode(message).error().message == "service: id: an id is 16 bytes, this is 0");
  message.set_id(std::string(16, '\0'));
  CHECK(codec::decode(message).error().message == "service: id: the id is all zero");
}

TEST_CASE("an unknown enum value is an error that names the field") {
  proto::Node message;
  codec::encode(samples::node(), &message);
  message.mutable_status()->set_state(static_cast<proto::NodeState>(77));
  CHECK(codec::decode(message).error().message == "node: status: state: unknown value 77");
}

TEST_CASE("a rollout of an unknown kind is an error") {
  proto::Service message;
  codec::encode(samples::service(), &message);
  message.mutable_rollout()->set_kind(3);
  CHECK(codec::decode(message).error().message == "service: rollout: kind: unknown value 3");
}

TEST_CASE("a duplicate map key is an error that names the field") {
  proto::Network message;
  codec::encode(samples::network(), &message);
  *message.mutable_spec()->add_labels() = message.spec().labels(0);
  CHECK(codec::decode(message).error().message ==
        "network: spec: labels: the key \"a\" appears twice");
}

TEST_CASE("a network whose subnet is not IPv4 is an error") {
  proto::Network message;
  codec::encode(samples::network(), &message);
  message.set_subnet("fd00::/24");
  CHECK_FALSE(codec::decode(message));
}

TEST_CASE("a port or a prefix out of range is an error") {
  proto::Service message;
  codec::encode(samples::service(), &message);
  SECTION("port") {
    message.mutable_ports(0)->set_target(65536);
  }
  SECTION("prefix") {
    message.mutable_virtual_ips(0)->mutable_address()->set_prefix(33);
  }
  CHECK_FALSE(codec::decode(message));
}

TEST_CASE("truncated bytes are an error or a different value, never a crash") {
  const std::string bytes = to_bytes<proto::Task>(samples::task());
  int refused = 0;
  for (size_t length = 0; length < bytes.size(); ++length) {
    proto::Task parsed;
    const bool complete = parsed.ParseFromArray(bytes.data(), static_cast<int>(length));
    if (!complete) {
      ++refused;
      continue;
    }
    const Result<model::Task> task = codec::decode(parsed);  // cut between two fields
    if (task) CHECK_FALSE(*task == samples::task());
  }
  CHECK(refused > static_cast<int>(bytes.size() / 2));
}

TEST_CASE("a volume report round-trips with all fields set") {
  const model::VolumeStep step{{{1, 2}}, model::VolumeAction::stage, {{3, 4}}, 5, 6, {{7, 8}},
                               "monday"};
  proto::VolumeReport message;
  model::VolumeReport report{step, model::StepOutcome::refused, "fenced", 9, true};
  report.accessible.emplace_back().segments["zone"] = "a";
  codec::encode(report, &message);
  every_field_is_set(message);
  const model::VolumeReport back = codec::decode(message).value();
  CHECK((back.step == step));
  CHECK(to_bytes<proto::VolumeReport>(back) == message.SerializeAsString());
}

}  // namespace skep
