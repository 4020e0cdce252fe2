// A reference holds its id as text, so one that is no id is simply not found.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/files.hpp"

namespace skep::store {
namespace {

template <class File>
Row<model::FileSpec> spec_of_file(const View& view, const model::FileReference& reference) {
  const Row<File> file = view.get(IdOf<File>::parse(reference.id).value_or(IdOf<File>()));
  if (!file || lower_case(file->spec.name) != lower_case(reference.name)) return nullptr;
  return {file, &file->spec};
}

}  // namespace

Row<model::FileSpec> file_of(const View& view, const model::FileKind& kind,
                             const model::FileReference& reference) {
  return &kind == &model::kSecrets ? spec_of_file<model::Secret>(view, reference)
                                   : spec_of_file<model::Config>(view, reference);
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
