// Parses and prints the mounts of a task template, and the volumes of a node.
//
// A mount's Type is checked before its other fields, so that a type that Docker has but skep lacks
// fails with `unimplemented`, like any other missing feature. As in Docker Swarm, a mount without a
// Type is a bind mount.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>

#include "core/rules/mounts.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

namespace {

constexpr std::array kTypes = {model::MountType::bind, model::MountType::volume,
                               model::MountType::tmpfs, model::MountType::cluster};

}  // namespace

template <>
struct Codec<model::MountType> {
  static Status parse(const Json& json, model::MountType& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    if (text.empty()) return {};
    const auto meant = std::ranges::find_if(kTypes, [&](model::MountType type) {
      return same_word(model::mount_type_name(type), text);
    });
    if (meant == kTypes.end()) {
      return fail(ErrorKind::invalid, "invalid MountType: \"" + text + "\"");
    }
    out = *meant;
    return {};
  }
  static void print(model::MountType value, Writer& out) {
    out.string(model::mount_type_name(value));
  }
};

template <>
Status Codec<model::Mount>::parse(const Json& json, model::Mount& out, const Path& path) {
  out.type = model::MountType::bind;
  return parse_fields(json, out, path);
}

struct Propagation : ByType {
  static Status parse(const Json& json, std::string& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    for (const std::string_view known :
         {"", "private", "rprivate", "shared", "rshared", "slave", "rslave"}) {
      if (!same_word(text, known)) continue;
      out = known;
      return {};
    }
    return fail(ErrorKind::invalid, "invalid MountPropagation: \"" + text + "\"");
  }
};

SKEP_TABLE(model::BindOptions) = {
    {"Propagation", SKEP_AS(Propagation, propagation), Show::if_not_empty},
    {"NonRecursive", SKEP_AT(non_recursive), Show::if_not_empty},
    {"CreateMountpoint", SKEP_AT(create_mountpoint), Show::if_not_empty},
    {"ReadOnlyNonRecursive", SKEP_AT(read_only_non_recursive), Show::if_not_empty},
    {"ReadOnlyForceRecursive", SKEP_AT(read_only_force_recursive), Show::if_not_empty},
};

SKEP_TABLE(model::VolumeDriverConfig) = {
    {"Name", SKEP_AT(name), Show::if_not_empty},
    {"Options", SKEP_AT(options), Show::if_not_empty},
};

SKEP_TABLE(model::VolumeOptions) = {
    {"NoCopy", SKEP_AT(no_copy), Show::if_not_empty},
    {"Labels", SKEP_AT(labels), Show::if_not_empty},
    {"Subpath", SKEP_AT(subpath), Show::if_not_empty},
    {"DriverConfig", SKEP_AT(driver), Show::if_not_null},
};

// Parses a list of tmpfs options, each [NAME] or [NAME, VALUE]. Docker knows only exec and noexec.
static Status parse_tmpfs_options(const Json& json, model::TmpfsOptions& out, const Path& path) {
  std::vector<std::vector<std::string>> options;
  SKEP_TRY(Codec<decltype(options)>::parse(json, options, path));
  for (const std::vector<std::string>& option : options) {
    if (option.size() != 1 || (option[0] != "exec" && option[0] != "noexec")) {
      return wrong_value(path, "the only options are exec and noexec");
    }
    out.options.push_back(option[0]);
  }
  return {};
}
static void print_tmpfs_options(const model::TmpfsOptions& tmpfs, Writer& out) {
  out.list(tmpfs.options, [&](const std::string& name) { out.print(std::vector(1, name)); });
}

SKEP_TABLE(model::TmpfsOptions) = {
    {"SizeBytes", SKEP_AT(size_bytes), Show::if_not_empty},
    {"Mode", SKEP_AT(mode), Show::if_not_empty},
    {"Options", &parse_tmpfs_options, &print_tmpfs_options, Show::if_not_empty},
};

SKEP_TABLE(model::Mount) = {
    {"Type", SKEP_AT(type)},
    {"Source", SKEP_AT(source), Show::if_not_empty},
    {"Target", SKEP_AT(target), Show::if_not_empty},
    {"ReadOnly", SKEP_AT(read_only), Show::if_not_empty},
    {"Consistency", SKEP_AT(consistency), Show::if_not_empty},
    {"BindOptions", SKEP_AT(bind), Show::if_not_null},
    {"VolumeOptions", SKEP_AT(volume), Show::if_not_null},
    {"TmpfsOptions", SKEP_AT(tmpfs), Show::if_not_null},
};

SKEP_TABLE(VolumeView) = {
    {"CreatedAt", SKEP_AT(created_at)},  {"Driver", SKEP_AT(driver)}, {"Labels", SKEP_AT(labels)},
    {"Mountpoint", SKEP_AT(mountpoint)}, {"Name", SKEP_AT(name)},     {"Options", SKEP_AT(options)},
    {"Scope", SKEP_AT(scope)},
};

SKEP_TABLE(VolumeCreate) = {
    {"Name", SKEP_AT(name)},
    {"Driver", SKEP_AT(driver)},
    {"DriverOpts", SKEP_AT(options)},
    {"Labels", SKEP_AT(labels)},
};

namespace {

// Refuses mount options that skep doesn't know. Docker keeps adding options, and ignoring one could
// expose or lose data.
template <class Options>
Status refuse_unknown_options(const Json& mount, const std::string& key) {
  const Json* options = find_field(mount, key);
  if (!options || !options->is_object()) return {};
  for (const auto& option : options->items()) {
    const bool known = std::ranges::any_of(
        Table<Options>::kRows, [&](const auto& row) { return same_word(row.key, option.key()); });
    if (known || is_empty_value(option.value())) continue;
    return fail(ErrorKind::unimplemented,
                "not implemented yet: " + key + "." + option.key().substr(0, 100));
  }
  return {};
}

}  // namespace

Status refuse_unsupported_mounts(const Json& json, std::string_view path) {
  const Json* mounts = find_path(json, path);
  if (!mounts || !mounts->is_array()) return {};
  for (const Json& mount : *mounts) {
    const Json* type = find_field(mount, "Type");
    for (const char* known : {"npipe", "image"}) {
      if (type && type->is_string() && same_word(type->get_ref<const std::string&>(), known)) {
        return fail(ErrorKind::unimplemented,
                    "not implemented yet: " + std::string(path) + ": type " + known);
      }
    }
    SKEP_TRY(refuse_unsupported("Mount", mount));
    SKEP_TRY(refuse_unknown_options<model::BindOptions>(mount, "BindOptions"));
    SKEP_TRY(refuse_unknown_options<model::VolumeOptions>(mount, "VolumeOptions"));
    SKEP_TRY(refuse_unknown_options<model::TmpfsOptions>(mount, "TmpfsOptions"));
  }
  return {};
}

std::string volume_to_json(const VolumeView& volume) {
  return value_text(volume);
}

Result<VolumeCreate> parse_volume_create(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY_ASSIGN(VolumeCreate request, parse_body<VolumeCreate>(json));
  if (const Json* spec = find_field(json, "ClusterVolumeSpec")) {
    request.cluster = {request.name, request.driver, request.options, request.labels};
    SKEP_TRY(parse_cluster_spec(*spec, *request.cluster, {nullptr, "ClusterVolumeSpec"}));
  }
  return request;
}

std::string pruned_volumes_to_json(const std::vector<std::string>& names, uint64_t bytes,
                                   const std::vector<std::string>& warnings) {
  Json answer = {{"VolumesDeleted", names}, {"SpaceReclaimed", bytes}};
  if (!warnings.empty()) answer["Warnings"] = warnings;
  return document_text(answer);
}

}  // namespace skep::docker_json
