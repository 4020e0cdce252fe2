// Finds the deploy that a service's problem may be due to. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <string>

#include "core/store/tags.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// Null if the stack has no history.
inline Row<model::StackRevision> newest_revision(const View& view, const std::string& stack) {
  const auto all = view.tagged<model::StackRevision>(stack_tag(stack));
  return all.empty() ? nullptr : *std::ranges::max_element(all, {}, &model::StackRevision::number);
}

// Null if the history doesn't have it.
inline Row<model::StackRevision> revision_of(const View& view, const std::string& stack,
                                             uint64_t number) {
  const auto all = view.tagged<model::StackRevision>(stack_tag(stack));
  const auto found = std::ranges::find(all, number, &model::StackRevision::number);
  return found == all.end() ? nullptr : *found;
}

// The newest revision of the service's stack, if `time` is in the window that follows its start; else null.
inline Row<model::StackRevision> recent_revision(const View& view, const model::Service& service,
                                                 model::WallTime time) {
  const Row<model::ServiceSpec> spec = view.spec_of(service);
  const auto newest = newest_revision(view, model::stack_name(spec->labels));
  const model::WallTime begun = newest ? newest->deploy.begun_at : model::WallTime();
  const model::Nanoseconds window = std::max(model::kReleaseWindow, spec->settings.rollback_within);
  return begun && begun <= time && time < begun + window ? newest : nullptr;
}

// The same, if that revision is a deploy which has changed the service, and can be rolled back.
inline Row<model::StackRevision> suspect_revision(const View& view, const model::Service& service,
                                                  model::WallTime time) {
  const Row<model::StackRevision> recent = recent_revision(view, service, time);
  const model::Watch* watch = recent ? recent->deploy.watch_of(service.name) : nullptr;
  const bool is_suspect =
      watch && watch->is_changed && recent->deploy.base != 0 && recent->rollback_to == 0;
  return is_suspect ? recent : nullptr;
}

}  // namespace skep::store
