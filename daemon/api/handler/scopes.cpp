// The functions of context.hpp through which a handler reads and writes for a user with a scope.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/scopes.hpp"

#include "core/data/where.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/store/scoped_view.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/base/random_ids.hpp"

namespace skep::api {
namespace {

// Whether a scoped user may make a write. Its handler has found the objects in the scoped view, and has
// checked a new spec with requests::admit_change().
struct MayWrite {
  template <class Id>
  bool owns(Id id) const {
    const auto row = view.get(id);  // a granted object is seen, but not owned
    return row && model::covers(scope, row->spec.owner);
  }
  bool operator()(const manager::RemoveNetwork& write) const { return owns(write.network); }
  template <class File>
  bool operator()(const manager::RemoveFile<File>& write) const {
    return owns(write.id);
  }
  template <class Write>
  bool operator()(const Write& write) const {
    if constexpr (requires { view.service(write.service); })
      return view.service(write.service) != nullptr;
    return false;
  }
  bool operator()(const manager::CreateService& write) const {
    return model::covers(scope, write.spec.owner);
  }
  bool operator()(const model::StackChange& write) const {
    return model::covers(scope, write.stack);
  }
  bool operator()(const manager::LeaseVolumes& write) const {
    return std::ranges::all_of(write.lease.volumes, [&](const std::string& name) {
      return data::at(view, write.lease.node, name) != nullptr;
    });
  }

  const store::View& view;
  const model::UserScope& scope;
};

}  // namespace

Result<const store::View*> need_store(const Context& context) {
  SKEP_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  if (!context.scope) return whole;
  // Another store has another row, because this pointer keeps the old one from being freed.
  if (std::exchange(context.scoped_for, whole->cluster()) != whole->cluster()) {
    const std::shared_ptr<const store::View> borrowed(std::shared_ptr<void>(), whole);
    context.scoped_store = store::scoped_view(borrowed, context.scope);
  }
  return context.scoped_store.get();
}

asio::awaitable<Result<std::string>> write(Context& context, manager::Write write) {
  if (!context.scope) co_return co_await context.control.write(std::move(write));
  SKEP_CO_TRY_ASSIGN(const store::View* view, need_store(context));
  if (!std::visit(MayWrite{*view, *context.scope}, write))
    co_return fail(ErrorKind::denied, "that isn't one of your stacks' own; ask an administrator");
  const Result<std::string> written = co_await context.control.write(write);
  if (written) co_return written;
  // If the write also fails among the user's own objects, that error can name only those.
  const Error vague = requests::without_names(written.error());
  if (vague.kind != ErrorKind::conflict) co_return fail(vague);
  SKEP_CO_TRY_ASSIGN(view, need_store(context));
  store::Draft trial(*view);
  base::RandomIds ids;
  SKEP_CO_TRY(manager::perform(write, trial, manager::GroupFacts(), ids, context.options.now()));
  co_return fail(vague);
}

}  // namespace skep::api
