// Parses and prints cluster volumes in Docker's JSON.
//
// Docker has two access types: BlockVolume (a device) and MountVolume (a file system). Its CLI
// sends BlockVolume by default, even for a volume that is mounted as a directory. So skep accepts
// both, and shows every volume as a MountVolume.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

// Builds the pairs of value and name for an enum whose values are indices into `names`.
template <class Enum, size_t Count>
constexpr auto indexed_names(const std::array<std::string_view, Count>& names) {
  std::array<std::pair<Enum, std::string_view>, Count> pairs;
  for (size_t i = 0; i < Count; ++i) pairs[i] = {static_cast<Enum>(i), names[i]};
  return pairs;
}

}  // namespace

#define SKEP_INDEXED_NAMES(Enum, names)                                      \
  template <>                                                                \
  struct Names<model::Enum> {                                                \
    static constexpr Case kCase = Case::exact;                               \
    static constexpr auto kNames = indexed_names<model::Enum>(model::names); \
  }
SKEP_INDEXED_NAMES(VolumeScope, kVolumeScopes);
SKEP_INDEXED_NAMES(VolumeSharing, kVolumeSharings);
SKEP_INDEXED_NAMES(AttachmentState, kAttachmentStates);
SKEP_INDEXED_NAMES(StorageState, kStorageStates);
#undef SKEP_INDEXED_NAMES

const Rows<model::ClusterVolumeSpec> kAccessModeRows = {
    {"Scope", SKEP_AT(scope)},
    {"Sharing", SKEP_AT(sharing)},
    {"MountVolume", [](const auto&, Writer& out) { out.raw("{}"); }},
};

const Rows<model::ClusterVolumeSpec> kCapacityRangeRows = {
    {"RequiredBytes", SKEP_AT(required_bytes)},
    {"LimitBytes", SKEP_AT(limit_bytes)},
};

SKEP_TABLE(model::Topology) = {
    {"Segments", SKEP_AT(segments)},
};

SKEP_TABLE(model::VolumeSecret) = {
    {"Key", SKEP_AT(key)},
    {"Secret", SKEP_AT(secret)},
};

const Rows<model::ClusterVolumeSpec> kAccessibilityRows = {
    {"Requisite", SKEP_AT(required), Show::if_not_empty},
    {"Preferred", SKEP_AT(preferred), Show::if_not_empty},
};

SKEP_TABLE(model::ClusterVolumeSpec) = {
    {"Group", SKEP_AT(group), Show::if_not_empty},
    {"AccessMode", &kAccessModeRows},
    {"CapacityRange", &kCapacityRangeRows},
    {"AccessibilityRequirements", &kAccessibilityRows, Show::if_not_empty},
    {"Secrets", SKEP_AT(secrets), Show::if_not_empty},
    {"Availability", SKEP_AT(availability)},
};

namespace {

void print_publish_status(const model::ClusterVolume& volume, Writer& out) {
  using State = model::AttachmentState;
  std::vector<model::Labels> all;
  for (const model::VolumeAttachment& one : volume.attachments) {
    if (!one.has_access()) continue;
    const char* state = one.state < State::attached     ? "pending-publish"
                        : one.state == State::attached  ? "published"
                        : one.state == State::releasing ? "pending-node-unpublish"
                                                        : "pending-controller-unpublish";
    all.push_back({{"NodeID", one.node.str()}, {"State", state}});
  }
  out.print(all);
}

void print_volume_status(const model::ClusterVolume& volume, const VolumeUserNames& users,
                         Writer& out) {
  const auto print_state = [&](const auto& row) {
    out.field("State", row.state);
    out.field("Error", row.failure.error, Show::if_not_empty);
  };
  const auto print_attachment = [&](const model::VolumeAttachment& one) {
    out.object([&] {
      out.field("Node", one.hostname);
      print_state(one);
      out.field("WaitsFor", one.wait_reason, Show::if_not_empty);
      std::vector<std::string> names;
      for (const model::VolumeUser& user : one.users) {
        if (users.contains(user.id)) names.push_back(users.at(user.id));
      }
      out.field("Users", names);
    });
  };
  const auto print_snapshot = [&](const model::VolumeSnapshot& one) {
    out.object([&] {
      out.field("Name", one.name);
      out.field("CreatedAt", one.created_at);
      print_state(one);
    });
  };
  print_state(volume);
  out.field("Attachments", [&] { out.list(volume.attachments, print_attachment); });
  out.field("Snapshots", [&] { out.list(volume.snapshots, print_snapshot); });
  out.field("Owners", volume.owners, Show::if_not_empty);
}

}  // namespace

Status parse_cluster_spec(const Json& json, model::ClusterVolumeSpec& spec, const Path& path) {
  SKEP_TRY(refuse_unsupported("ClusterVolumeSpec", json));
  return Codec<model::ClusterVolumeSpec>::parse(json, spec, path);
}

Status parse_volume_update(std::string_view text, model::ClusterVolumeSpec& spec) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  const Json* given = find_field(json, "Spec");
  if (!given) return fail(ErrorKind::invalid, "the body has no Spec");
  return parse_cluster_spec(*given, spec, {nullptr, "Spec"});
}

std::string cluster_volume_to_json(const model::ClusterVolume& volume,
                                   const VolumeUserNames& users) {
  Writer out;
  out.object([&] {
    out.object("ClusterVolume", [&] {
      out.field("ID", volume.id);
      out.object("Version", [&] { out.field("Index", volume.meta.version); });
      out.field("CreatedAt", volume.meta.created_at);
      out.field("UpdatedAt", volume.meta.updated_at);
      out.field("Spec", volume.spec);
      out.field("PublishStatus", [&] { print_publish_status(volume, out); });
      if (volume.state == model::StorageState::creating) return;
      out.object("Info", [&] {
        out.field("CapacityBytes", volume.capacity_bytes);
        out.field("VolumeID", volume.spec.name);
        out.field("AccessibleTopology", volume.accessible, Show::if_not_empty);
      });
    });
    out.field("CreatedAt", volume.meta.created_at);
    out.field("Driver", volume.spec.driver);
    out.field("Labels", volume.spec.labels);
    out.field("Mountpoint", std::string());
    out.field("Name", volume.spec.name);
    out.field("Options", volume.spec.options);
    out.field("Scope", std::string("global"));
    out.object("Status", [&] { print_volume_status(volume, users, out); });
  });
  return std::move(out.text);
}

}  // namespace skep::docker_json
