// Looks up the configs and secrets of a container. A reference with a malformed id is simply not
// found.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/files.hpp"

#include "core/base/text.hpp"

namespace skep::store {

Row<model::FileSpec> file_of(const View& view, const model::FileKind& kind,
                             const model::FileReference& reference) {
  Row<model::FileSpec> spec;
  model::each_file_type([&]<class File>() {
    if (kind.noun != model::kKindOf<File>.noun) return;
    const Row<File> file = view.get(IdOf<File>::parse(reference.id).value_or(IdOf<File>()));
    if (file) spec = Row<model::FileSpec>(file, &file->spec);
  });
  if (!spec || model::lower_case(spec->name) != model::lower_case(reference.name)) return nullptr;
  return spec;
}

Status files_exist(const View& view, const model::ContainerSpec& container) {
  constexpr size_t kBytesMax = 32 << 20;  // each task has them in memory, outside its own limit
  size_t bytes = 0;
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      const Row<model::FileSpec> file = file_of(view, *kind, reference);
      if (!file)
        return fail(ErrorKind::invalid, std::string(kind->noun) + " not found: " + reference.name);
      bytes += file->data.size();
    }
  }
  if (bytes <= kBytesMax) return {};
  return fail(ErrorKind::too_large,
              "a service's configs and secrets are over 32 MiB together; put some into its image "
              "or a volume");
}

}  // namespace skep::store
