// An administrator's requests about installed plugins. An error leaves the draft unchanged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"

namespace skep::plugins {

// The plugins are part of the cluster's row, each with several releases.
inline constexpr size_t kPluginsMax = 16;
inline constexpr size_t kSettingsBytesMax = 8 << 10;       // of a release
inline constexpr size_t kAllSettingsBytesMax = 128 << 10;  // of all releases of all plugins

// The installed plugin of this name, or null. Points into `cluster`.
const model::InstalledPlugin* find_plugin(const model::Cluster& cluster, const std::string& name);

// The release that an action other than `install` rolls out; none if it removes the plugin. Errors: conflict.
Result<model::PluginRelease> release_for(const model::InstalledPlugin& plugin,
                                         model::PluginChange::Action action);
// What a rollback would do, as part of a sentence: "`skep plugin rollback my-disk` returns to 1.2.0".
std::string rollback_advice(const model::InstalledPlugin& plugin);
// The error for a name that find_plugin() doesn't find.
Error not_installed(const std::string& name);

// Carries out `change`. A new rollout replaces an unfinished one. Errors: invalid; not_found; conflict if the
// plugin is in use, or the change would need `force`; exhausted.
Status change_plugin(store::Draft& draft, model::PluginChange change);

// The write that calls change_plugin().
model::FeatureRequest request_for(const model::PluginChange& change);
// See model::FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::plugins
