// Parses the value of --mount with a table of its keys, and rejects keys that conflict.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/mount_option.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <vector>

#include "cli/commands/option_table.hpp"
#include "cli/commands/spec_lists.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"

namespace skep::cli {
namespace {

enum class MountValue : uint8_t { text, keyword, source, flag, pair, size, mode, tmpfs_option };

struct MountKey {
  std::string_view key;
  MountValue value;
  const char* path;  // a JSON pointer into the Mount
};

constexpr MountKey kMountKeys[] = {
    {"type", MountValue::keyword, "/Type"},
    {"source", MountValue::source, "/Source"},
    {"src", MountValue::source, "/Source"},
    {"target", MountValue::text, "/Target"},
    {"dst", MountValue::text, "/Target"},
    {"destination", MountValue::text, "/Target"},
    {"readonly", MountValue::flag, "/ReadOnly"},
    {"ro", MountValue::flag, "/ReadOnly"},
    {"consistency", MountValue::keyword, "/Consistency"},
    {"volume-driver", MountValue::text, "/VolumeOptions/DriverConfig/Name"},
    {"volume-opt", MountValue::pair, "/VolumeOptions/DriverConfig/Options"},
    {"volume-nocopy", MountValue::flag, "/VolumeOptions/NoCopy"},
    {"volume-label", MountValue::pair, "/VolumeOptions/Labels"},
    {"volume-subpath", MountValue::text, "/VolumeOptions/Subpath"},
    {"bind-propagation", MountValue::keyword, "/BindOptions/Propagation"},
    {"bind-nonrecursive", MountValue::flag, "/BindOptions/NonRecursive"},
    {"image-subpath", MountValue::text, "/ImageOptions/Subpath"},
    {"tmpfs-size", MountValue::size, "/TmpfsOptions/SizeBytes"},
    {"tmpfs-mode", MountValue::mode, "/TmpfsOptions/Mode"},
    {"tmpfs-opt", MountValue::tmpfs_option, "/TmpfsOptions/Options"},
};

// Returns the new value of a field of the Mount, whose current value is `present`. Returns null if
// `text` is invalid.
Json mount_value(MountValue kind, const std::string& text, Json present) {
  switch (kind) {
    case MountValue::text:
      return text;
    case MountValue::keyword:
      return model::lower_case(text);
    case MountValue::source: {
      if (text != "." && !text.starts_with("./")) return text;
      std::error_code error;
      return std::filesystem::absolute(text, error).lexically_normal().string();
    }
    case MountValue::flag:
      return parse_boolean(text) ? Json(*parse_boolean(text)) : Json();
    case MountValue::pair:
      add_pairs(present, {text});
      present.erase("");  // an empty key is ignored, as in Docker
      return present;
    case MountValue::size:
      return size_value(text).value_or(Json());
    case MountValue::mode: {
      const auto mode = model::parse_number<uint32_t>(text, /*base=*/8);
      return mode ? Json(*mode) : Json();
    }
    case MountValue::tmpfs_option:
      present.push_back(Json::array({text}));
      return present;
  }
  return Json();
}

Status set_recursion(const std::string& value, Json& mount) {
  if (value == "disabled") {
    mount["BindOptions"]["NonRecursive"] = true;
  } else if (value == "writable") {
    mount["BindOptions"]["ReadOnlyNonRecursive"] = true;
  } else if (value == "readonly") {
    mount["BindOptions"]["ReadOnlyForceRecursive"] = true;
  } else if (value != "enabled") {
    return fail(ErrorKind::invalid,
                "invalid value for bind-recursive: " + value +
                    R"( (must be "enabled", "disabled", "writable", or "readonly"))");
  }
  return {};
}

// Applies one field of --mount to `mount`. `field` is "key=value", or a bare key for a boolean.
Status set_mount_field(const std::string& field, Json& mount) {
  const size_t equals = field.find('=');
  const std::string key = model::lower_case(field.substr(0, equals));
  const MountKey* row = std::ranges::find(kMountKeys, key, &MountKey::key);
  const bool known = row != std::end(kMountKeys);
  if (equals == field.npos && !(known && row->value == MountValue::flag))
    return fail(ErrorKind::invalid, "invalid field '" + field + "' must be a key=value pair");
  const std::string value = equals == field.npos ? "true" : field.substr(equals + 1);
  if (key == "bind-recursive") return set_recursion(value, mount);
  if (!known) return fail(ErrorKind::invalid, "unexpected key '" + key + "' in '" + field + "'");
  Json& place = mount[Json::json_pointer(row->path)];
  place = mount_value(row->value, value, place);
  if (place.is_null()) return fail(ErrorKind::invalid, "invalid value for " + key + ": " + value);
  return {};
}

// Checks that bind-recursive=writable and =readonly come with the options that they require. As in
// Docker, this runs only after all fields are read.
Status check_recursion(const Json& mount) {
  const Json& bind = value_at(mount, "/BindOptions");
  const auto needs = [&](const char* option, const char* other) {
    return fail(ErrorKind::invalid, std::string("option 'bind-recursive=") + option +
                                        "' requires '" + other +
                                        "' to be specified in conjunction");
  };
  const bool read_only = mount.value("ReadOnly", false);
  if (bind.contains("ReadOnlyNonRecursive") && !read_only) return needs("writable", "readonly");
  if (!bind.contains("ReadOnlyForceRecursive")) return {};
  if (!read_only) return needs("readonly", "readonly");
  if (text_at(bind, "/Propagation") != "rprivate") {
    return needs("readonly", "bind-propagation=rprivate");
  }
  return {};
}

}  // namespace

Result<Json> parse_mount(const std::string& text) {
  SKEP_TRY_ASSIGN(const std::vector<std::string> fields, fields_of(text));
  Json mount = {{"Type", "volume"}};
  for (const std::string& field : fields) SKEP_TRY(set_mount_field(field, mount));
  const std::string type = text_at(mount, "/Type");
  if (type.empty()) return fail(ErrorKind::invalid, "type is required");
  if (text_at(mount, "/Target").empty()) return fail(ErrorKind::invalid, "target is required");
  for (const std::string other : {"Volume", "Bind", "Image", "Tmpfs"}) {
    if (!mount.contains(other + "Options") || type == model::lower_case(other)) continue;
    return fail(ErrorKind::invalid, "cannot mix '" + model::lower_case(other) +
                                        "-*' options with mount type '" + type + "'");
  }
  SKEP_TRY(check_recursion(mount));
  return mount;
}

}  // namespace skep::cli
