// The field tables of stored images, and of the plugins that they carry. They are a part of tables.cpp, which
// alone includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/enums.hpp"
#include "core/model/codec/fields.hpp"

namespace skep::codec {

template <>
inline constexpr model::DriverKind kLast<model::DriverKind> = model::DriverKind::volume;
template <>
inline constexpr model::PluginChange::Action kLast<model::PluginChange::Action> =
    model::PluginChange::Action::remove;
template <>
inline constexpr model::PluginOutcome::State kLast<model::PluginOutcome::State> =
    model::PluginOutcome::State::declined;
template <>
inline constexpr model::DriverReport::Source kLast<model::DriverReport::Source> =
    model::DriverReport::Source::cluster;
template <>
inline constexpr model::DriverReport::Health kLast<model::DriverReport::Health> =
    model::DriverReport::Health::failing;

void fields(auto& visit, Is<model::PlatformManifest> auto& value) {
  SKEP_FIELD(architecture);
  SKEP_FIELD(digest);
  SKEP_FIELD(media_type);
  SKEP_FIELD(size);
}

void fields(auto& visit, Is<model::StoredImage> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(digest);
  SKEP_FIELD(media_type);
  SKEP_FIELD(manifest_size);
  SKEP_FIELD(size);
  SKEP_FIELD(platforms);
  SKEP_FIELD_AS(pushed_at, pushed_at_unix_ns);
  SKEP_FIELD(replaced);
  SKEP_FIELD(extends);
  SKEP_FIELD(owner);
  SKEP_FIELD(built_for);
}

void fields(auto& visit, Is<model::PluginRelease> auto& value) {
  SKEP_FIELD(revision);
  SKEP_FIELD(version);
  SKEP_FIELD(image);
  SKEP_FIELD(settings);
  SKEP_FIELD_AS(monitor, monitor_ns);
}

void fields(auto& visit, Is<model::InstalledPlugin> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(kind);
  SKEP_FIELD(current);
  SKEP_FIELD(earlier);
  SKEP_FIELD(next);
  visit(OrNone{value.turn}, SKEP_WIRE(turn));
  SKEP_FIELD_AS(turn_since, turn_since_unix_ns);
  SKEP_FIELD(failure);
  SKEP_FIELD(skipped);
  SKEP_FIELD(goes_back);
  SKEP_FIELD(is_rollback);
}

void fields(auto& visit, Is<model::PluginChange> auto& value) {
  SKEP_FIELD(action);
  SKEP_FIELD(name);
  SKEP_FIELD(kind);
  SKEP_FIELD(release);
  SKEP_FIELD(skipped);
  SKEP_FIELD(force);
}

void fields(auto& visit, Is<model::PluginOrder> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(kind);
  SKEP_FIELD(release);
  SKEP_FIELD(image);
  SKEP_FIELD(keeps);
}

void fields(auto& visit, Is<model::PluginOutcome> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(revision);
  SKEP_FIELD(state);
  SKEP_FIELD(reason);
}

void fields(auto& visit, Is<model::DriverReport> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(version);
  SKEP_FIELD(kind);
  SKEP_FIELD(source);
  SKEP_FIELD(health);
  SKEP_FIELD(reason);
  SKEP_FIELD(in_use);
  SKEP_FIELD(private_tunnel);
}

}  // namespace skep::codec
