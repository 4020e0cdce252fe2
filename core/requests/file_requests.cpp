// Creates, updates and removes configs and secrets. Each request is fully validated before the row
// is written. The messages are Docker's.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/file_requests.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/allocator/capacity.hpp"
#include "core/model/codec/codec.hpp"
#include "core/rules/modes.hpp"
#include "core/store/transaction_codec.hpp"

namespace skep::requests {
namespace {

constexpr size_t kUsersNamedMax = 10;

template <class File>
Status put_file(store::Draft& draft, File file) {
  SKEP_TRY(model::validate_file_spec(model::kKindOf<File>, file.spec));
  const size_t size = store::encoded_bytes(store::upsert(file));
  if (size > kFileRowBytesMax) {
    return fail(ErrorKind::too_large,
                fmt::format("a {} of {} bytes with its labels is over the limit of {}",
                            model::kKindOf<File>.noun, size, kFileRowBytesMax));
  }
  const store::Row<File> before = draft.get(file.id);
  if (!before || codec::heap_bytes(file) > codec::heap_bytes(*before))
    SKEP_TRY(allocator::check_stored_bytes(draft, allocator::Storing::more));
  draft.put(std::move(file));
  return {};
}

template <class File>
Result<File> stored_file(const store::View& view, store::IdOf<File> id) {
  if (const store::Row<File> file = view.get(id)) return *file;
  return fail(ErrorKind::not_found,
              std::string(model::kKindOf<File>.noun) + " " + id.str() + " not found");
}

// Whether the service may still start a task with this config or secret. Checks the current spec,
// the specs of tasks that an update hasn't replaced yet, and the spec that a rollback would
// restore.
bool uses_file(const store::View& view, const model::Service& service, const model::FileKind& kind,
               const std::string& id) {
  const auto has_file = [&](const store::Row<model::ServiceSpec>& spec) {
    return spec && std::ranges::count(spec->task.container.*kind.references, id,
                                      &model::FileReference::id) > 0;
  };
  const auto named_in = [&](uint64_t version) {
    return has_file(view.spec({service.id, version}));
  };
  if (named_in(service.spec_version)) return true;
  if (std::ranges::none_of(view.specs_of(service.id), has_file)) return false;
  const bool is_changing = service.rollout && !service.rollout->completed_at;
  // Only an older version of the service's spec refers to this config or secret. It may still be in
  // use if a rollout is unfinished, or if the service is global: a global service may keep old
  // tasks on paused or unreachable nodes even after its update.
  if (!is_changing && !model::is_global(view.spec_of(service)->mode)) return false;
  const std::optional<model::UpdateConfig>& update = view.spec_of(service)->update;
  const bool may_roll_back = is_changing && service.rollout->is_active() &&
                             !model::is_rollback(service) && update &&
                             update->failure_action == model::UpdateFailureAction::rollback;
  const bool keeps_old = model::keeps_old_version(service);
  bool used = (may_roll_back || keeps_old) && named_in(service.previous_spec_version);
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    used =
        used || (task->wanted() && (keeps_old || !task->ended()) && named_in(task->spec_version));
  });
  return used;
}

Status check_no_volume_has(const store::View& view, const std::string& secret) {
  std::string user;
  view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    if (std::ranges::count(volume->spec.secrets, secret, &model::VolumeSecret::secret) > 0)
      user = volume->spec.name;
  });
  if (user.empty()) return {};
  return fail(ErrorKind::invalid,
              "secret '" + secret + "' is in use by volume " + user + "; remove that volume first");
}

}  // namespace

template <class File>
Result<store::IdOf<File>> create_file(store::Draft& draft, model::FileSpec spec,
                                      model::IdSource& ids) {
  const model::FileKind& kind = model::kKindOf<File>;
  if (draft.by_name<File>(spec.name)) {
    return fail(ErrorKind::conflict,
                "name conflicts with an existing object: " + std::string(kind.noun) + " " +
                    spec.name + " already exists");
  }
  const store::IdOf<File> id{ids.next()};
  SKEP_TRY(put_file(draft, File{id, {}, std::move(spec)}));
  return id;
}

template <class File>
Status update_file(store::Draft& draft, store::IdOf<File> id, uint64_t version,
                   model::FileSpec spec) {
  SKEP_TRY_ASSIGN(File file, stored_file<File>(draft, id));
  if (!file.meta.has_spec_of(version)) return fail(ErrorKind::conflict, "update out of sequence");
  if (spec.data.empty()) spec.data = file.spec.data;
  file.spec.labels = spec.labels;
  spec.owner = file.spec.owner;
  if (file.spec != spec)
    return fail(ErrorKind::invalid,
                "only updates to Labels are allowed; for new data, create one with another name");
  return put_file(draft, std::move(file));
}

template <class File>
Status remove_file(store::Draft& draft, store::IdOf<File> id) {
  const model::FileKind& kind = model::kKindOf<File>;
  SKEP_TRY_ASSIGN(const File file, stored_file<File>(draft, id));
  const std::string id_text = id.str();
  std::string names;
  size_t users = 0;
  draft.each_service([&](const store::Row<model::Service>& service) {
    if (!uses_file(draft, *service, kind, id_text) || ++users > kUsersNamedMax) return;
    names += (users > 1 ? ", " : "") + service->name;
  });
  if (users > kUsersNamedMax) names += fmt::format(" and {} more", users - kUsersNamedMax);
  if (users > 0) {
    return fail(ErrorKind::invalid, std::string(kind.noun) + " '" + file.spec.name +
                                        "' is in use by the following service" +
                                        (users > 1 ? "s: " : ": ") + names +
                                        "; remove it from each service first");
  }
  if constexpr (std::is_same_v<File, model::Secret>) {
    SKEP_TRY(check_no_volume_has(draft, file.spec.name));
  }
  draft.erase(id);
  return {};
}

#define SKEP_FILE_REQUESTS(Type, noun)                                                        \
  template Result<store::IdOf<model::Type>> create_file<model::Type>(                         \
      store::Draft&, model::FileSpec, model::IdSource&);                                      \
  template Status update_file<model::Type>(store::Draft&, store::IdOf<model::Type>, uint64_t, \
                                           model::FileSpec);                                  \
  template Status remove_file<model::Type>(store::Draft&, store::IdOf<model::Type>);
SKEP_FILE_KINDS(SKEP_FILE_REQUESTS)

}  // namespace skep::requests
