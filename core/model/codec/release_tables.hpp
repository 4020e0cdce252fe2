// The field tables of core/model/releases.hpp. Only tables.cpp includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/fields.hpp"
#include "core/model/releases.hpp"

namespace skep::codec {

template <>
inline constexpr model::Deploy::Outcome kLast<model::Deploy::Outcome> =
    model::Deploy::Outcome::superseded;

void fields(auto& visit, Is<model::Watch> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(is_changed);
  SKEP_FIELD(restarts);
  SKEP_FIELD(is_proven);
  SKEP_FIELD(was_broken);
}

void fields(auto& visit, Is<model::Deploy> auto& value) {
  SKEP_FIELD(outcome);
  SKEP_FIELD(watched);
  SKEP_FIELD(base);
  SKEP_FIELD(goes_back);
  SKEP_FIELD_AS(timeout, timeout_ns);
  SKEP_FIELD_AS(begun_at, begun_at_unix_ns);
  SKEP_FIELD_AS(deadline, deadline_unix_ns);
  SKEP_FIELD_AS(failed_at, failed_at_unix_ns);
  SKEP_FIELD(culprit);
  visit(OrNone{value.task}, SKEP_WIRE(task));
  SKEP_FIELD(why);
  SKEP_FIELD(kept);
  SKEP_FIELD(requests);
  SKEP_FIELD(failures);
  SKEP_FIELD(backup);
}

void fields(auto& visit, Is<model::FailingService> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(percent);
  SKEP_FIELD_AS(since, since_unix_ns);
}

void fields(auto& visit, Is<model::RequestCount> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(requests);
  SKEP_FIELD(failures);
}

void fields(auto& visit, Is<model::ImageCheck> auto& value) {
  SKEP_FIELD_AS(checked_at, checked_at_unix_ns);
  SKEP_FIELD_AS(noticed_at, noticed_at_unix_ns);
  SKEP_FIELD(outdated);
}

}  // namespace skep::codec
