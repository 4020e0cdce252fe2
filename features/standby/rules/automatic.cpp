// A set has the terms of its first service with the label.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/automatic.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "core/data/where.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/networks.hpp"
#include "features/standby/rules/standing.hpp"

namespace skep::standby {
namespace {

using namespace std::chrono_literals;

constexpr size_t kPromotionsDefault = 2, kPromotionsMax = 100;

struct Terms {
  model::Nanoseconds wait{}, max_loss{};
  size_t promotions = kPromotionsDefault;
};

Result<Terms> terms_in(const model::Labels& labels) {
  const auto refuse = [](std::string_view label, const std::string& why) {
    return fail(ErrorKind::invalid, "label " + std::string(label) + why);
  };
  const auto has = [&](std::string_view label) { return labels.contains(std::string(label)); };
  if (!has(kPromoteAfterLabel))
    return refuse(has(kMaxLossLabel) ? kMaxLossLabel : kPromotionsLabel,
                  " needs skep.standby.promote-after; add that, or remove it");
  const Result<model::Nanoseconds> period = period_of(labels);
  if (!period)
    return refuse(kPromoteAfterLabel,
                  " needs a standby; add skep.standby=10s, or remove this label too");
  Terms terms{model::parse_duration(model::label_value(labels, kPromoteAfterLabel)).value_or(0s),
              *period + 5min};
  if (terms.wait < data::kFenceWaitMin || terms.wait > 24h)
    return refuse(kPromoteAfterLabel, ": expected a time from 10s to 24h, such as 1m, or off");
  if (has(kMaxLossLabel))
    terms.max_loss = model::parse_duration(model::label_value(labels, kMaxLossLabel)).value_or(0s);
  // A node is noticed to be down only some seconds after its last copy could have begun.
  if (terms.max_loss < *period + 10s)
    return refuse(kMaxLossLabel, ": expected a time of at least " + age_text(*period + 10s) +
                                     ", which is skep.standby plus 10s");
  if (has(kPromotionsLabel))
    terms.promotions =
        model::parse_number<size_t>(model::label_value(labels, kPromotionsLabel)).value_or(0);
  if (terms.promotions < 1 || terms.promotions > kPromotionsMax)
    return refuse(kPromotionsLabel, ": expected a number from 1 to 100");
  return terms;
}

std::optional<Terms> terms_of(const store::View& view, const Set& set) {
  for (const std::string& name : set.latest().services) {
    const store::Row<model::Service> service =
        set.latest().retired ? nullptr : service_of(view, set.latest(), name);
    if (!service || !view.spec_of(*service)->labels.contains(std::string(kPromoteAfterLabel)))
      continue;
    if (const Result<Terms> terms = terms_in(view.spec_of(*service)->labels)) return *terms;
  }
  return std::nullopt;
}

// What lets the spec's tasks write past a gate, or "".
std::string way_past_gate(const store::View& view, const model::ServiceSpec& spec) {
  model::ContainerSpec container = spec.task.container;
  std::ignore =
      model::apply_host_labels(spec.labels, container);  // a malformed one is refused elsewhere
  const auto is_net_admin = [](const std::string& one) {
    return model::is_among(model::lower_case(one), "all net_admin cap_net_admin");
  };
  const auto is_share = [&](const model::Mount& mount) {
    return !mount.read_only && mount.volume && mount.volume->driver &&
           data::storage_of(view, *mount.volume->driver, mount.volume->labels) ==
               model::Storage::shared;
  };
  if (model::joins(spec.task, model::kHostNetwork)) return "the host's network";
  if (spec.labels.contains(std::string(model::kNetworkOfLabel))) return "another service's network";
  if (container.privileged) return "all privileges";
  if (std::ranges::any_of(container.capability_add, is_net_admin))
    return "the capability NET_ADMIN";
  return std::ranges::any_of(container.mounts, is_share) ? "a writable network share" : "";
}

// The tasks that run count too: they may have an older spec, and only their node knows some shares.
std::string why_ungated(const store::View& view, const Set& set) {
  const model::Standby& row = set.latest();
  std::string why;
  const auto note = [&](const std::string& service, const std::string& way) {
    if (!way.empty()) why = service + " has " + way + ", so it could write after a promotion";
  };
  for (const std::string& name : row.services) {
    if (const auto service = service_of(view, row, name))
      note(name, way_past_gate(view, *view.spec_of(*service)));
  }
  view.each_task_of_node(row.node, [&](const store::Row<model::Task>& task) {
    if (task->ended() || std::ranges::count(row.services, task->service_name) == 0) return;
    const store::Row<model::ServiceSpec> spec = view.spec_of(*task);
    note(task->service_name, way_past_gate(view, *spec));
    for (const model::Mount& mount : spec->task.container.mounts) {
      if (data::writes_to_share(view, *task, mount,
                                model::mount_text(mount.source, *task, *spec, nullptr)))
        note(task->service_name, "a writable network share");
    }
  });
  return why;
}

}  // namespace

Status validate_automatic(const model::ServiceSpec& spec) {
  return terms_in(spec.labels).map([](auto) {});
}

Status admit_automatic(const store::View& view, const model::ServiceSpec& spec,
                       const std::set<std::string>&) {
  const std::string way =
      spec.labels.contains(std::string(kPromoteAfterLabel)) ? way_past_gate(view, spec) : "";
  if (way.empty()) return {};
  return fail(ErrorKind::invalid,
              "label skep.standby.promote-after: with " + way +
                  ", the old replica could write after a promotion; remove one or the other");
}

bool is_automatic(const store::View& view, const Set& set) {
  return terms_of(view, set).has_value();
}

data::FenceRow fence_of(const store::View& view, const Set& set) {
  for (const auto& row : set.rows) {
    if (data::FenceRow fence = data::fence_on(view, row->node, row->name)) return fence;
  }
  return nullptr;
}

std::string why_manual(const store::View& view, const Set& set, model::WallTime now) {
  const Terms terms = *terms_of(view, set);
  const model::Standby& row = set.latest();
  const std::optional<model::StandbyCopy> copy = set.standby();
  const auto lately = std::ranges::count_if(
      row.promoted_at, [&](model::WallTime time) { return now - time < kPromotionsCountedFor; });
  if (static_cast<size_t>(lately) >= terms.promotions)
    return "it has used up its promotions of 24 hours; find out why its nodes fail, or raise " +
           std::string(kPromotionsLabel);
  if (std::string why = why_ungated(view, set); !why.empty()) return why;
  if (!copy || copy->keep_before != 0) return "it has no standby copy yet";
  if (row.failure.kind == model::StandbyFailure::Kind::replaced)
    return "its data is lost or disputed";
  if (age_of(view, set, *copy, now) > terms.max_loss)
    return "its copy is over " + age_text(terms.max_loss) + " behind, which is " +
           std::string(kMaxLossLabel);
  const Status usable =
      check_restored(view, set).and_then([&] { return check_takeover(view, set, copy->node); });
  return usable ? "" : usable.error().message;
}

Status check_released(const store::View& view, const Set& set, model::WallTime now) {
  const data::FenceRow fence = fence_of(view, set);
  if (fence && fence->phase == model::Fence::Phase::released &&
      std::ranges::includes(fence->volumes, set.names()) && is_automatic(view, set) &&
      why_manual(view, set, now).empty())
    return {};
  return fail(ErrorKind::conflict, "its witnesses haven't released " + set.latest().hostname);
}

void keep_fence(store::Draft& draft, const Set& set, model::IdSource& ids, model::WallTime now) {
  const std::optional<Terms> terms = terms_of(draft, set);
  if (!terms && (set.latest().retired || !fence_of(draft, set))) return;
  data::keep_fence(draft,
                   {.node = set.latest().node,
                    .volumes = set.names(),
                    .wait = terms.value_or(Terms()).wait,
                    .may_replace = terms && why_manual(draft, set, now).empty(),
                    .heard_limit = set.standby().value_or(model::StandbyCopy()).taken_at +
                                   terms.value_or(Terms()).max_loss},
                   set.standby().value_or(model::StandbyCopy()).node, ids);
}

std::optional<Set> follow_fence(store::Draft& draft, const model::Fence& fence) {
  for (const std::string& name : fence.volumes) {
    if (const auto row = standby_of(draft, fence.node, name)) return set_of(draft, row);
  }
  data::lift_fence(draft, fence);
  return std::nullopt;
}

}  // namespace skep::standby
