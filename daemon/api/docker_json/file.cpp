// Parses and prints configs and secrets, and a container's references to them.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

const Rows<model::FileSpec> kTemplatingRows = {{"Name", SKEP_AT(templating), Show::if_not_empty}};

const Rows<model::FileReference> kFileTargetRows = {
    {"Name", SKEP_AT(target)},
    {"UID", SKEP_AT(uid)},
    {"GID", SKEP_AT(gid)},
    {"Mode", SKEP_AT(mode)},
};

// Returns the JSON fields of a container's reference to a secret or config. The keys depend on
// `File`: "SecretID" and "SecretName", or "ConfigID" and "ConfigName".
template <class File>
Rows<model::FileReference> reference_rows() {
  const std::string_view key = model::kKindOf<File>.field;
  static const std::string prefix(key.substr(0, key.size() - 1));
  static const std::string keys[] = {prefix + "ID", prefix + "Name"};
  static const Rows<model::FileReference> rows = {
      {"File", &kFileTargetRows},
      {keys[0], SKEP_AT(id)},
      {keys[1], SKEP_AT(name)},
  };
  return rows;
}

}  // namespace

template <class File>
Field<model::ContainerSpec> references_row() {
  using Reference = model::FileReference;
  return {model::kKindOf<File>.field,
          [](const Json& json, model::ContainerSpec& container, const Path& path) -> Status {
            if (!json.is_array()) return wrong_type(path, "a list", json);
            for (size_t i = 0; i < json.size(); ++i) {
              const std::string index = "[" + std::to_string(i) + "]";
              Reference& reference = (container.*model::kKindOf<File>.references).emplace_back();
              SKEP_TRY(parse_fields(json[i], reference, {&path, index}, reference_rows<File>()));
            }
            return {};
          },
          [](const model::ContainerSpec& container, Writer& out) {
            out.list(container.*model::kKindOf<File>.references, [&](const Reference& reference) {
              print_fields(reference, reference_rows<File>(), out);
            });
          },
          Show::if_not_empty};
}
#define SKEP_REFERENCES_ROW(Type, noun) \
  template Field<model::ContainerSpec> references_row<model::Type>();
SKEP_FILE_KINDS(SKEP_REFERENCES_ROW)

SKEP_TABLE(model::FileSpec) = {
    {"Name", SKEP_AT(name)},
    {"Labels", SKEP_AT(labels)},
    {"Data", SKEP_AS(Base64, data), Show::if_not_empty},
    {"Templating", &kTemplatingRows, Show::if_not_empty},
};

SKEP_TABLE(FileView) = {
    {"ID", SKEP_AT(id)},
    SKEP_META_ROWS(meta),
    {"Spec", SKEP_AT(spec)},
};

Result<model::FileSpec> parse_file_spec(std::string_view text) {
  return parse_supported<model::FileSpec>("FileSpec", text);
}

std::string file_to_json(const FileView& file) {
  return value_text(file);
}

}  // namespace skep::docker_json
