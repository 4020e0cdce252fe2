// The question has no id in it, so a worker that has only taken the host name can't repeat one.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/volume_heirs.hpp"

#include <set>
#include <utility>

#include "core/data/adopt.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/skep/volume_orders.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kHeirAnswerMax{10};
constexpr std::chrono::seconds kHeirRepeatPause{2};

asio::awaitable<Result<VolumeOutcome>> describe_on_heir(Context& context, data::DataRow row) {
  NodeCall call;
  const VolumeOrder order{.volume = row->name};
  SKEP_CO_TRY(co_await open_order(call, context, row->heir, "describe", order));
  co_return volume_outcome(co_await call.finish());
}

}  // namespace

asio::awaitable<Status> ask_heir(Context& context, data::DataRow row) {
  const auto answer = co_await async::within(kHeirAnswerMax, describe_on_heir(context, row));
  if (!answer) co_return fail(ErrorKind::unavailable, "node " + row->hostname + " doesn't answer");
  SKEP_CO_TRY_ASSIGN(const VolumeOutcome found, *answer);
  if (found.is_spare || found.data != row->id.str()) co_return Status();
  const model::VolumeNews news{model::VolumeNews::Kind::made,
                               {.id = row->id, .name = row->name, .node = row->heir}};
  SKEP_CO_TRY(co_await context.control.write(news));
  co_return co_await context.control.fresh();
}

asio::awaitable<void> ask_heirs(Context& context) {
  using Question = std::pair<model::DataId, model::NodeId>;
  std::string last_error;
  for (std::set<Question> answered;;) {
    const store::View* view = context.control.store();
    std::vector<data::DataRow> due;
    std::set<Question> kept;
    if (view != nullptr && context.control.leader() == context.control.membership().node) {
      for (const data::DataRow& row : data::left_to_heirs(*view)) {
        if (answered.contains({row->id, row->heir})) {
          kept.emplace(row->id, row->heir);
        } else if (!store::is_silent(*view, row->heir)) {
          due.push_back(row);
        }
      }
    }
    answered = std::move(kept);
    if (due.empty()) co_await context.control.cluster_changes().changed();
    for (const data::DataRow& row : due) {
      if (const Status asked = co_await ask_heir(context, row)) {
        answered.emplace(row->id, row->heir);
      } else {
        if (std::exchange(last_error, asked.error().message) != asked.error().message)
          base::log_warning("api",
                            "can't ask " + row->hostname + " for its volumes: " + last_error);
        co_await async::sleep_for(
            kHeirRepeatPause);  // a node that has just joined may not listen yet
      }
    }
  }
}

}  // namespace skep::api
