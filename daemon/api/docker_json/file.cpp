// Configs and secrets, and a container's references to them.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/base64.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

Status parse_file_data(const Json& json, model::FileSpec& spec, const Path& path) {
  std::string text;
  SKEP_TRY(Codec<std::string>::parse(json, text, path));
  std::optional<std::string> bytes = model::from_base64(text);
  if (!bytes) return wrong_value(path, "not base64");
  spec.data = std::move(*bytes);
  return {};
}

std::span<const Field<model::FileSpec>> templating_rows() {
  using T = model::FileSpec;
  static const Field<T> rows[] = {field<T, &T::templating>("Name", Show::if_not_empty)};
  return rows;
}

std::span<const Field<model::FileReference>> file_target_rows() {
  using T = model::FileReference;
  static const Field<T> rows[] = {
      field<T, &T::target>("Name"),
      field<T, &T::uid>("UID"),
      field<T, &T::gid>("GID"),
      field<T, &T::mode>("Mode"),
  };
  return rows;
}

// The two kinds of reference differ in their keys: "SecretID", "ConfigName".
template <class File>
std::span<const Field<model::FileReference>> reference_rows() {
  using T = model::FileReference;
  const std::string_view key = model::kKindOf<File>.field;
  static const std::string prefix(key.substr(0, key.size() - 1));
  static const std::string keys[] = {prefix + "ID", prefix + "Name"};
  static const Field<T> rows[] = {
      group<T, &file_target_rows>("File"),
      field<T, &T::id>(keys[0]),
      field<T, &T::name>(keys[1]),
  };
  return rows;
}

}  // namespace

template <class File>
Field<model::ContainerSpec> references_row() {
  using Reference = model::FileReference;
  return {model::kKindOf<File>.field, Show::if_not_empty,
          [](const Json& json, model::ContainerSpec& container, const Path& path) -> Status {
            if (!json.is_array()) return wrong_type(path, "a list", json);
            for (size_t i = 0; i < json.size(); ++i) {
              const std::string index = "[" + std::to_string(i) + "]";
              Reference& reference = (container.*model::kKindOf<File>.references).emplace_back();
              SKEP_TRY(parse_fields<Reference>(json[i], reference, {&path, index},
                                               reference_rows<File>()));
            }
            return {};
          },
          [](const model::ContainerSpec& container, Writer& out) {
            out.list(container.*model::kKindOf<File>.references, [&](const Reference& reference) {
              print_fields<Reference>(reference, reference_rows<File>(), out);
            });
          }};
}
#define SKEP_REFERENCES_ROW(Type, noun) \
  template Field<model::ContainerSpec> references_row<model::Type>();
SKEP_FILE_KINDS(SKEP_REFERENCES_ROW)

template <>
struct Table<model::FileSpec> {
  static std::span<const Field<model::FileSpec>> fields() {
    using T = model::FileSpec;
    static const Field<T> rows[] = {
        field<T, &T::name>("Name"),
        field<T, &T::labels>("Labels"),
        {"Data", Show::if_not_empty, &parse_file_data,
         [](const T& spec, Writer& out) { out.string(model::to_base64(spec.data)); }},
        group<T, &templating_rows>("Templating", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<FileView> {
  static std::span<const Field<FileView>> fields() {
    using T = FileView;
    static const Field<T> rows[] = {
        field<T, &T::id>("ID"),     version_row<T, &T::meta>(), created_row<T, &T::meta>(),
        updated_row<T, &T::meta>(), field<T, &T::spec>("Spec"),
    };
    return rows;
  }
};

Result<model::FileSpec> parse_file_spec(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("FileSpec", json));
  model::FileSpec spec;
  SKEP_TRY(Codec<model::FileSpec>::parse(json, spec, Path{}));
  return spec;
}

std::string file_to_json(const FileView& file) {
  return value_text(file);
}

}  // namespace skep::docker_json
