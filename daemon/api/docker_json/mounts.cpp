// Mounts of a task template, and the volumes of a node.
//
// A mount's type is checked before its table is parsed. A Docker type that skep lacks is reported
// by name as `unimplemented`, like any other missing feature. Note that a mount without a type is a
// bind, as in Docker's swarm conversion.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>

#include "core/model/mounts.hpp"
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

Status Codec<model::Mount>::parse(const Json& json, model::Mount& out, const Path& path) {
  out.type = model::MountType::bind;
  return parse_fields<model::Mount>(json, out, path, Table<model::Mount>::fields());
}

void Codec<model::Mount>::print(const model::Mount& value, Writer& out) {
  print_fields<model::Mount>(value, Table<model::Mount>::fields(), out);
}

template <>
struct Table<model::BindOptions> {
  static Status parse_propagation(const Json& json, model::BindOptions& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    for (const std::string_view known :
         {"", "private", "rprivate", "shared", "rshared", "slave", "rslave"}) {
      if (!same_word(text, known)) continue;
      out.propagation = known;
      return {};
    }
    return fail(ErrorKind::invalid, "invalid MountPropagation: \"" + text + "\"");
  }

  static std::span<const Field<model::BindOptions>> fields() {
    using T = model::BindOptions;
    static const Field<T> rows[] = {
        {"Propagation", Show::if_not_empty, &parse_propagation,
         [](const T& options, Writer& out) { out.print(options.propagation); }},
        field<T, &T::non_recursive>("NonRecursive", Show::if_not_empty),
        field<T, &T::create_mountpoint>("CreateMountpoint", Show::if_not_empty),
        field<T, &T::read_only_non_recursive>("ReadOnlyNonRecursive", Show::if_not_empty),
        field<T, &T::read_only_force_recursive>("ReadOnlyForceRecursive", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<model::VolumeDriverConfig> {
  static std::span<const Field<model::VolumeDriverConfig>> fields() {
    using T = model::VolumeDriverConfig;
    static const Field<T> rows[] = {
        field<T, &T::name>("Name", Show::if_not_empty),
        field<T, &T::options>("Options", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<model::VolumeOptions> {
  static std::span<const Field<model::VolumeOptions>> fields() {
    using T = model::VolumeOptions;
    static const Field<T> rows[] = {
        field<T, &T::no_copy>("NoCopy", Show::if_not_empty),
        field<T, &T::labels>("Labels", Show::if_not_empty),
        field<T, &T::subpath>("Subpath", Show::if_not_empty),
        field<T, &T::driver>("DriverConfig", Show::if_not_null),
    };
    return rows;
  }
};

template <>
struct Table<model::TmpfsOptions> {
  // Each option is a list of a name and perhaps a value. Docker knows only these two.
  static Status parse_options(const Json& json, model::TmpfsOptions& out, const Path& path) {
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
  static void print_options(const model::TmpfsOptions& tmpfs, Writer& out) {
    out.list(tmpfs.options, [&](const std::string& name) { out.print(std::vector(1, name)); });
  }

  static std::span<const Field<model::TmpfsOptions>> fields() {
    using T = model::TmpfsOptions;
    static const Field<T> rows[] = {
        field<T, &T::size_bytes>("SizeBytes", Show::if_not_empty),
        field<T, &T::mode>("Mode", Show::if_not_empty),
        {"Options", Show::if_not_empty, &parse_options, &print_options},
    };
    return rows;
  }
};

std::span<const Field<model::Mount>> Table<model::Mount>::fields() {
  using T = model::Mount;
  static const Field<T> rows[] = {
      field<T, &T::type>("Type"),
      field<T, &T::source>("Source", Show::if_not_empty),
      field<T, &T::target>("Target", Show::if_not_empty),
      field<T, &T::read_only>("ReadOnly", Show::if_not_empty),
      field<T, &T::consistency>("Consistency", Show::if_not_empty),
      field<T, &T::bind>("BindOptions", Show::if_not_null),
      field<T, &T::volume>("VolumeOptions", Show::if_not_null),
      field<T, &T::tmpfs>("TmpfsOptions", Show::if_not_null),
  };
  return rows;
}

std::span<const Field<VolumeView>> Table<VolumeView>::fields() {
  using T = VolumeView;
  static const Field<T> rows[] = {
      field<T, &T::created_at>("CreatedAt"),
      field<T, &T::driver>("Driver"),
      field<T, &T::labels>("Labels"),
      field<T, &T::mountpoint>("Mountpoint"),
      field<T, &T::name>("Name"),
      field<T, &T::options>("Options"),
      field<T, &T::scope>("Scope"),
  };
  return rows;
}

std::span<const Field<VolumeCreate>> Table<VolumeCreate>::fields() {
  using T = VolumeCreate;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name"),
      field<T, &T::driver>("Driver"),
      field<T, &T::options>("DriverOpts"),
      field<T, &T::labels>("Labels"),
  };
  return rows;
}

namespace {

// Docker keeps adding options, and one that is dropped may expose or lose data.
template <class Options>
Status refuse_unknown_options(const Json& mount, const std::string& key) {
  const Json* options = find_member(mount, key);
  if (!options || !options->is_object()) return {};
  for (const auto& option : options->items()) {
    const bool known = std::ranges::any_of(Table<Options>::fields(), [&](const auto& row) {
      return same_word(row.key, option.key());
    });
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
    const Json* type = find_member(mount, "Type");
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
  VolumeCreate request;
  SKEP_TRY(Codec<VolumeCreate>::parse(json, request, Path{}));
  if (const Json* spec = find_member(json, "ClusterVolumeSpec")) {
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
