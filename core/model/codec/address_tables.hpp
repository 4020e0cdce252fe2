// The field tables of core/model/floating_address.hpp. Only tables.cpp includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/fields.hpp"
#include "core/model/floating_address.hpp"

namespace skep::codec {

template <>
inline constexpr model::AddressSpec::Kind kLast<model::AddressSpec::Kind> =
    model::AddressSpec::Kind::dns;
template <>
inline constexpr model::AddressChange::Kind kLast<model::AddressChange::Kind> =
    model::AddressChange::Kind::released;

void fields(auto& visit, Is<model::AddressSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(kind);
  SKEP_FIELD(ip);
  SKEP_FIELD(host);
  SKEP_FIELD(provider);
  SKEP_FIELD(image);
  SKEP_FIELD(command);
  SKEP_FIELD(keys);
  SKEP_FIELD(constraints);
}

void fields(auto& visit, Is<model::AddressTarget> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(known_as);
}

void fields(auto& visit, Is<model::FloatingAddress> auto& value) {
  SKEP_FIELD(spec);
  SKEP_FIELD(targets);
  SKEP_FIELD(former);
  SKEP_FIELD(epoch);
  SKEP_FIELD(cause);
  SKEP_FIELD(was_held);
  SKEP_FIELD(is_removed);
  SKEP_FIELD(is_held);
  SKEP_FIELD(successes);
  visit(OrNone{value.job}, SKEP_WIRE(job));
  SKEP_FIELD(job_runs);
  SKEP_FIELD_AS(tried_at, tried_at_unix_ns);
  SKEP_FIELD(failures);
  SKEP_FIELD(problem);
  SKEP_FIELD(unable);
  visit(OrNone{value.spared}, SKEP_WIRE(spared));
  SKEP_FIELD_AS(spared_until, spared_until_unix_ns);
  SKEP_FIELD(proven);
}

void fields(auto& visit, Is<model::AddressChange> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(spec);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(epoch);
  SKEP_FIELD(problem);
}

}  // namespace skep::codec
