// Tests task mounts: validation, Docker JSON round trips and unimplemented features.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/mounts.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "core/rules/validate.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep {
namespace {

using docker_json::parse_service_spec;
using model::Mount;
using model::MountType;
using OrderedJson = nlohmann::ordered_json;

Mount mount_of(MountType type, const std::string& source, const std::string& target) {
  return {.type = type, .source = source, .target = target};
}

std::string mount_refusal(const Mount& mount) {
  const Status status = model::validate_mounts({mount});
  return status ? "accepted" : status.error().message;
}

std::string service_with(const std::string& mounts) {
  return R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"httpd","Mounts":)" + mounts +
         "}}}";
}

TEST_CASE("volume, bind and tmpfs mounts are accepted") {
  std::vector<Mount> mounts = {
      mount_of(MountType::volume, "data", "/data"), mount_of(MountType::volume, "", "/anonymous"),
      mount_of(MountType::bind, "/etc", "/host/etc"), mount_of(MountType::tmpfs, "", "/tmp")};
  mounts[0].read_only = true;
  mounts[3].tmpfs = model::TmpfsOptions{1 << 20, 0700};
  CHECK(model::validate_mounts(mounts));
}

TEST_CASE("two mounts with the same target are rejected, however it is spelled") {
  const std::vector<Mount> mounts = {mount_of(MountType::volume, "aa", "/data"),
                                     mount_of(MountType::volume, "bb", "//data/./")};
  CHECK(model::validate_mounts(mounts).error().message == "duplicate mount point: //data/./");
  model::ServiceSpec spec;
  spec.task.container.image = "httpd";
  spec.task.container.mounts = mounts;
  const Status status = model::validate_service_spec(spec);
  REQUIRE_FALSE(status);
  CHECK(status.error().message ==
        "TaskTemplate.ContainerSpec.Mounts: duplicate mount point: //data/./");
  CHECK_FALSE(model::validate_mounts(std::vector<Mount>(300, mounts[0])));
}

TEST_CASE("each mount type needs a matching source and a target below the root") {
  CHECK(mount_refusal(mount_of(MountType::volume, "data", "data")) ==
        "invalid mount target, must be an absolute path: data");
  CHECK(mount_refusal(mount_of(MountType::volume, "data", "")) ==
        "invalid mount config for type \"volume\": field Target must not be empty");
  CHECK(mount_refusal(mount_of(MountType::volume, "data", "/./a/..")) ==
        "invalid mount config for type \"volume\": invalid specification: destination can't be "
        "'/'");
  CHECK(mount_refusal(mount_of(MountType::bind, "data", "/data")) ==
        "invalid bind mount source, must be an absolute path: data");
  CHECK(mount_refusal(mount_of(MountType::volume, "/data", "/data")) ==
        "invalid volume mount source, must not be an absolute path: /data");
  CHECK(mount_refusal(mount_of(MountType::tmpfs, "data", "/data")) ==
        "invalid tmpfs source, source must be empty");
  CHECK(mount_refusal(mount_of(MountType::bind, std::string("/a\0b", 4), "/data")) ==
        "invalid mount config for type \"bind\": a path holds a zero byte");
}

TEST_CASE("options of another mount type and invalid values are rejected") {
  Mount bind = mount_of(MountType::bind, "/etc", "/e");
  bind.volume.emplace();
  CHECK(mount_refusal(bind) ==
        "invalid mount config for type \"bind\": field VolumeOptions must not be specified");
  bind.volume.reset();
  bind.tmpfs.emplace();
  CHECK(mount_refusal(bind) ==
        "invalid mount config for type \"bind\": field TmpfsOptions must not be specified");
  bind.tmpfs.reset();
  bind.bind = model::BindOptions{"upwards"};
  CHECK(mount_refusal(bind) ==
        "invalid mount config for type \"bind\": invalid propagation mode: upwards");
  Mount memory = mount_of(MountType::tmpfs, "", "/t");
  memory.bind.emplace();
  CHECK(mount_refusal(memory) ==
        "invalid mount config for type \"tmpfs\": field BindOptions must not be specified");
  memory.bind.reset();
  memory.tmpfs = model::TmpfsOptions{-1, 0};
  CHECK(mount_refusal(memory).ends_with("the size must not be negative"));
  memory.tmpfs = model::TmpfsOptions{0, 010000};
  CHECK(mount_refusal(memory).ends_with("the mode must be at most 7777"));
  Mount anonymous = mount_of(MountType::volume, "", "/d");
  anonymous.read_only = true;
  CHECK(mount_refusal(anonymous).ends_with(
      "must not set ReadOnly mode when using anonymous volumes"));
}

TEST_CASE("volume names follow Docker's rules") {
  for (const char* good : {"ab", "0.1", "Data_2-x"}) CHECK(model::validate_volume_name(good));
  CHECK(model::validate_volume_name("a").error().message ==
        "volume name is too short, names should be at least two alphanumeric characters");
  CHECK(model::validate_volume_name("./data").error().message ==
        "\"./data\" includes invalid characters for a local volume name, only "
        "\"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are allowed. If you intended to pass a host directory, use "
        "absolute path");
  CHECK(model::validate_volume_name(std::string(128, 'a')));
  CHECK_FALSE(model::validate_volume_name(std::string(129, 'a')));
  CHECK(mount_refusal(mount_of(MountType::volume, "-x", "/d")).starts_with("\"-x\" includes"));
}

TEST_CASE("required drivers exclude those that every node has") {
  std::vector<Mount> mounts(5, mount_of(MountType::volume, "data", "/data"));
  const std::vector<std::string> names = {"", "local", "volume-local", "nfs", "ceph"};
  for (size_t i = 0; i < names.size(); ++i) {
    mounts[i].volume.emplace();
    mounts[i].volume->driver = model::VolumeDriverConfig{names[i], {}};
  }
  CHECK(model::foreign_volume_drivers(mounts) == std::vector<std::string>{"ceph", "nfs"});
  CHECK(model::foreign_volume_drivers({mount_of(MountType::volume, "data", "/d")}).empty());
}

TEST_CASE("mounts round-trip through Docker's JSON") {
  const std::string mounts =
      R"([{"Type":"volume","Source":"data","Target":"/data","ReadOnly":true,)"
      R"("VolumeOptions":{"NoCopy":true,"Labels":{"a":"b"},)"
      R"("DriverConfig":{"Name":"local","Options":{"type":"tmpfs"}}}},)"
      R"({"Type":"bind","Source":"/etc","Target":"/e","Consistency":"cached",)"
      R"("BindOptions":{"Propagation":"rprivate"}},)"
      R"({"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":1048576,"Mode":448}}])";
  const auto spec = parse_service_spec(service_with(mounts));
  REQUIRE(spec);
  REQUIRE(spec->task.container.mounts.size() == 3);
  CHECK(spec->task.container.mounts[0].volume->driver->options.at("type") == "tmpfs");
  CHECK(spec->task.container.mounts[2].tmpfs->mode == 0700);
  CHECK(model::validate_service_spec(*spec));
  const OrderedJson shown = OrderedJson::parse(docker_json::value_text(*spec));
  CHECK(shown["TaskTemplate"]["ContainerSpec"]["Mounts"] == OrderedJson::parse(mounts));
  const auto again = parse_service_spec(shown.dump());
  REQUIRE(again);
  CHECK_FALSE(docker_json::first_template_difference(spec->task, again->task));
  model::TaskSpec other = spec->task;
  other.container.mounts[0].source = "more";
  CHECK(docker_json::first_template_difference(spec->task, other) ==
        "TaskTemplate.ContainerSpec.Mounts");
}

TEST_CASE("unimplemented mount types and options are rejected by name") {
  const auto refused = [](const std::string& mount) {
    const auto spec = parse_service_spec(service_with("[" + mount + "]"));
    if (spec) return std::string("accepted");
    CHECK(spec.error().kind == ErrorKind::unimplemented);
    return spec.error().message;
  };
  CHECK(refused(R"({"Type":"image","Source":"x","Target":"/x"})") ==
        "not implemented yet: TaskTemplate.ContainerSpec.Mounts: type image");
  CHECK(refused(R"({"Type":"volume","Target":"/x","VolumeOptions":{"Later":"a"}})") ==
        "not implemented yet: VolumeOptions.Later");
  CHECK(refused(R"({"Type":"bind","Source":"/x","Target":"/x",
      "BindOptions":{"Propagation":"rprivate","Later":false}})") == "accepted");
  CHECK(refused(R"({"Type":"Image","Source":"x","Target":"/x"})") ==
        "not implemented yet: TaskTemplate.ContainerSpec.Mounts: type image");
}

TEST_CASE("a subpath stays inside a named volume") {
  Mount mount = mount_of(MountType::volume, "data", "/x");
  for (const char* good : {"a", "a/b/", "..a/b..", "."}) {
    mount.volume = model::VolumeOptions{.subpath = good};
    CHECK(mount_refusal(mount) == "accepted");
  }
  for (const char* bad : {"/a", "..", "../a", "a/../../b", "a/.."}) {
    mount.volume = model::VolumeOptions{.subpath = bad};
    CHECK(mount_refusal(mount).ends_with("the Subpath must be a relative path without '..'"));
  }
  mount.source.clear();
  CHECK(mount_refusal(mount).ends_with("an anonymous volume can't have a Subpath"));
}

TEST_CASE("a bind that must be read-only throughout can't gain writable mounts") {
  Mount mount = mount_of(MountType::bind, "/", "/host");
  mount.bind = model::BindOptions{.read_only_force_recursive = true};
  CHECK(mount_refusal(mount) == "accepted");
  SECTION("by propagation") {
    mount.bind->propagation = "rslave";
  }
  SECTION("by the opposite option") {
    mount.bind->read_only_non_recursive = true;
  }
  CHECK_THAT(mount_refusal(mount), Catch::Contains("ReadOnlyForceRecursive excludes"));
}

TEST_CASE("mount keywords may be upper case, and the default type is bind") {
  const auto mount = [](const std::string& json) {
    const auto spec = parse_service_spec(service_with("[" + json + "]"));
    REQUIRE(spec);
    return spec->task.container.mounts.at(0);
  };
  CHECK(mount(R"({"Type":"Volume","Target":"/x"})").type == MountType::volume);
  CHECK(mount(R"({"Type":"TMPFS","Target":"/x"})").type == MountType::tmpfs);
  for (const char* bind :
       {R"({"Source":"/a","Target":"/x"})", R"({"Type":"","Source":"/a","Target":"/x"})",
        R"({"Type":null,"Source":"/a","Target":"/x"})"}) {
    CHECK(mount(bind).type == MountType::bind);
  }
  const Mount spelled = mount(R"({"Type":"BIND","Source":"/a","Target":"/x",
      "BindOptions":{"Propagation":"RPrivate"}})");
  CHECK(spelled.bind->propagation == "rprivate");
  const auto refused = [](const std::string& json) {
    const auto spec = parse_service_spec(service_with("[" + json + "]"));
    REQUIRE_FALSE(spec);
    CHECK(spec.error().kind == ErrorKind::invalid);
    return spec.error().message;
  };
  CHECK(refused(R"({"Type":"Floppy","Target":"/x"})") == R"(invalid MountType: "Floppy")");
  CHECK(refused(R"({"Type":7,"Target":"/x"})") ==
        "TaskTemplate.ContainerSpec.Mounts[0].Type: expected a string, got number");
  CHECK(refused(R"({"Source":"/a","Target":"/x","BindOptions":{"Propagation":"Upwards"}})") ==
        R"(invalid MountPropagation: "Upwards")");
}

TEST_CASE("volume inspect, list and create documents match Docker's") {
  const docker_json::VolumeView view{.name = "data",
                                     .driver = "local",
                                     .mountpoint = "/v/data",
                                     .scope = "local",
                                     .labels = {{"a", "b"}}};
  const OrderedJson shown = OrderedJson::parse(docker_json::volume_to_json(view));
  CHECK(shown["Name"] == "data");
  CHECK(shown["Options"] == OrderedJson::object());
  CHECK(docker_json::parse_value<docker_json::VolumeView>(shown.dump()) == view);
  CHECK(docker_json::pruned_volumes_to_json({"a"}, 7) ==
        R"({"VolumesDeleted":["a"],"SpaceReclaimed":7})");

  const auto asked = docker_json::parse_volume_create(
      R"({"Name":"data","Driver":"nfs","DriverOpts":{"k":"v"},"Labels":null})");
  REQUIRE(asked);
  CHECK(asked->options.at("k") == "v");
  CHECK(docker_json::parse_volume_create(docker_json::value_text(*asked)) == *asked);
  CHECK(docker_json::parse_volume_create("{}"));
  CHECK(docker_json::parse_volume_create(R"({"Name":7})").error().kind == ErrorKind::invalid);
}

TEST_CASE("a cluster volume is read as Docker's client sends it") {
  const auto asked = docker_json::parse_volume_create(
      R"({"Name":"data","Driver":"rbd","ClusterVolumeSpec":{"Group":"g","Availability":"pause",
      "AccessMode":{"Scope":"multi","Sharing":"onewriter","BlockVolume":{}},
      "AccessibilityRequirements":{},"CapacityRange":{"RequiredBytes":1,"LimitBytes":2}}})");
  const model::ClusterVolumeSpec spec{"data",
                                      "rbd",
                                      {},
                                      {},
                                      "g",
                                      model::VolumeScope::multi,
                                      model::VolumeSharing::onewriter,
                                      model::NodeAvailability::pause,
                                      1,
                                      2};
  CHECK(asked.value().cluster == spec);
}

TEST_CASE("mount order doesn't change the template, since the docker CLI sorts mounts") {
  model::TaskSpec before;
  before.container.image = "httpd";
  Mount data{.source = "data", .target = "/data"};
  Mount logs{.source = "a-logs", .target = "/logs"};
  before.container.mounts = {data, logs};
  model::TaskSpec after = before;
  after.container.mounts = {logs, data};
  CHECK_FALSE(docker_json::first_template_difference(before, after));
  after.container.mounts = {logs};
  CHECK(docker_json::first_template_difference(before, after));
}

}  // namespace
}  // namespace skep
