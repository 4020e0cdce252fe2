// The field tables of notifications. They are a part of tables.cpp, which alone includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/enums.hpp"
#include "core/model/codec/fields.hpp"

namespace skep::codec {

template <>
inline constexpr model::Receiver::Format kLast<model::Receiver::Format> =
    model::Receiver::Format::ping;

void fields(auto& visit, Is<model::Receiver> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(format);
  SKEP_FIELD(url);
  SKEP_FIELD(from);
  SKEP_FIELD(to);
  SKEP_FIELD(delivered);
  SKEP_FIELD(failure);
}

void fields(auto& visit, Is<model::Incident> auto& value) {
  SKEP_FIELD(key);
  SKEP_FIELD(is_critical);
  SKEP_FIELD(what);
  SKEP_FIELD(command);
  SKEP_FIELD_AS(since, since_unix_ns);
}

void fields(auto& visit, Is<model::Notice> auto& value) {
  SKEP_FIELD(number);
  SKEP_FIELD(incident);
  SKEP_FIELD_AS(ended_at, ended_at_unix_ns);
  SKEP_FIELD(is_news);
}

void fields(auto& visit, Is<model::Notifications> auto& value) {
  SKEP_FIELD(revision);
  SKEP_FIELD(receivers);
  SKEP_FIELD_AS(delay, delay_ns);
  SKEP_FIELD(incidents);
  SKEP_FIELD(notices);
  SKEP_FIELD(last_number);
}

}  // namespace skep::codec
