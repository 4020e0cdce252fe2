// A reference holds its id as text, so one that is no id is simply not found.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/files.hpp"

namespace skep::store {

Row<model::FileSpec> file_of(const View& view, const model::FileKind& kind,
                             const model::FileReference& reference) {
  Row<model::FileSpec> spec;
  model::each_file_type([&]<class File>() {
    if (kind.noun != model::kKindOf<File>.noun) return;
    const Row<File> file = view.get(IdOf<File>::parse(reference.id).value_or(IdOf<File>()));
    if (file) spec = Row<model::FileSpec>(file, &file->spec);
  });
  if (!spec || lower_case(spec->name) != lower_case(reference.name)) return nullptr;
  return spec;
}

Status files_exist(const View& view, const model::ContainerSpec& container) {
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      if (file_of(view, *kind, reference)) continue;
      return fail(ErrorKind::invalid, std::string(kind->noun) + " not found: " + reference.name);
    }
  }
  return {};
}

}  // namespace skep::store
