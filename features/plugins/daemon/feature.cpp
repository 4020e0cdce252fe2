// What installed plugins add to skepd: these routes below /skep/v1/installed-plugins, for administrators.
// None returns a plugin's settings.
//
//   GET    /NAME            {"Revision", "Title", "IsOver", "Turn", "Failure", "Undo", "Loaded", "Others": [TEXT..]}
//   PUT    /NAME            takes {"Image", "Version", "Kind", "Settings", "Set", "Monitor", "Skip", "Force"}
//   POST   /NAME/resume     takes {"Skip"}
//   POST   /NAME/rollback   takes {"Skip"}
//   DELETE /NAME?force=
//
// A change answers {"Revision", "Change"} as soon as its rollout has begun. GET describes the latest rollout: "Loaded" counts the
// nodes that run it, and "Others" says why some don't. "Image" is the digest of a stored image, and without it the
// files stay. "Settings" replaces the settings, and "Set" is a JSON merge patch for them. "Monitor" is in nanoseconds.
// For the NAME `balancer`, "Version" is a balancer's name.
// SPDX-License-Identifier: Apache-2.0
#include "features/plugins/feature.hpp"

#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/features.hpp"
#include "features/plugins/rules/requests.hpp"
#include "features/plugins/rules/rollout.hpp"
#include "sdk/os/json.hpp"

namespace skep::plugins {
namespace {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response, api::Role;
using model::PluginChange;
using Action = PluginChange::Action;

constexpr model::Nanoseconds kMonitorDefault =
    std::chrono::seconds(5);  // as for a service's update

Result<nlohmann::json> describe(const store::View& view, const std::string& name) {
  constexpr size_t kOthersMax = 20;
  const store::Row<model::Cluster> cluster = view.cluster();
  const model::InstalledPlugin* plugin = find_plugin(*cluster, name);
  if (!plugin) return fail(ErrorKind::not_found, "the cluster has no installed plugin " + name);
  const model::PluginRelease& release = plugin->next ? plugin->next : plugin->current;
  size_t loaded = 0;
  std::vector<std::string> others;
  view.each_node([&](const store::Row<model::Node>& node) {
    const model::PluginOutcome* outcome = outcome_of(*node, name, release);
    if (node->has_left()) return;
    if (outcome && outcome->state == model::PluginOutcome::State::loaded) {
      ++loaded;
    } else if (others.size() < kOthersMax) {
      const bool is_skipped = std::ranges::count(plugin->skipped, node->id) > 0;
      others.push_back(node->shown_name() +
                       (outcome            ? " doesn't: " + outcome->reason
                        : node->is_ready() ? is_skipped ? " is skipped, and hasn't tried it yet"
                                                        : " hasn't tried it yet"
                                           : " gets it when it is back"));
    }
  });
  const store::Row<model::Node> turn = view.node(plugin->turn);
  return nlohmann::json{{"Revision", std::to_string(release.revision)},
                        {"Title", title_of(*plugin, release)},
                        {"IsOver", !plugin->next},
                        {"Turn", turn ? turn->shown_name() : ""},
                        {"Failure", plugin->failure},
                        {"Undo", rollback_advice(*plugin)},
                        {"Loaded", loaded},
                        {"Others", others}};
}

Answer show_rollout(Context& context, const Request& request, Exchange&) {
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  nlohmann::json json;
  const auto look = [&]() -> Status {
    SKEP_TRY_ASSIGN(json, describe(*store, request.parameter("name")));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(look));
  co_return Response::json(api::json_text(json));
}

// The release that a change builds on.
model::PluginRelease latest_of(const model::InstalledPlugin* plugin) {
  return !plugin ? model::PluginRelease() : plugin->next ? plugin->next : plugin->current;
}

// How `to` differs from `from`: "1.0 to 1.1, and the settings root". It shows no value.
std::string difference(const model::PluginRelease& from, const model::PluginRelease& to) {
  std::string text, keys;
  if (!from || !to) return text;
  if (from.version != to.version) text = from.version + " to " + to.version;
  if (from.version == to.version && from.image != to.image) text = "another build of " + to.version;
  if (from.image.empty()) return text;
  nlohmann::json old = parse_json(from.settings), fresh = parse_json(to.settings), all = old;
  all.update(fresh);
  for (const auto& one : all.items()) {
    if (old[one.key()] != fresh[one.key()]) model::append_item(keys, ", ", one.key());
  }
  if (!keys.empty()) model::append_item(text, ", and ", "the settings " + keys);
  return text;
}

// Fills in the release. What `body` leaves out comes from the latest one, even if that has failed, so that a
// mended file gets the settings that came with the broken one. Throws on a field of the wrong type.
Status read_release(const model::Cluster& cluster, const nlohmann::json& body,
                    PluginChange& change) {
  model::PluginRelease& release = change.release;
  if (const model::InstalledPlugin* plugin = find_plugin(cluster, change.name)) {
    release = latest_of(plugin);
    change.kind = plugin->kind;
  } else if (!body.contains("Version")) {
    return fail(not_installed(change.name));
  }
  release.image = body.value("Image", release.image);
  release.version = body.value("Version", release.version);
  release.monitor = model::Nanoseconds(body.value("Monitor", kMonitorDefault.count()));
  if (change.name == model::kBalancerChoice && release.image.empty()) {
    return body.contains("Version")
               ? Status()
               : fail(ErrorKind::invalid, "name a plugin, such as one of `skep plugin ls`");
  }
  if (body.contains("Kind")) {
    const auto named =
        std::ranges::find(model::kDriverKindNames, body.at("Kind").get<std::string>());
    change.kind = named == model::kDriverKindNames.end()
                      ? model::DriverKind::other
                      : static_cast<model::DriverKind>(named - model::kDriverKindNames.begin());
  }
  nlohmann::json settings =
      body.value("Settings", parse_json(release.settings.empty() ? "{}" : release.settings));
  const nlohmann::json patch = body.value("Set", nlohmann::json::object());
  if (!settings.is_object() || !patch.is_object())
    return fail(ErrorKind::invalid, "the settings must be a JSON object");
  settings.merge_patch(patch);
  release.settings = api::json_text(settings);
  return {};
}

Result<PluginChange> read_change(const store::View& view, const Request& request, Action action) {
  PluginChange change{
      .action = action, .name = request.parameter("name"), .force = request.query_flag("force")};
  const nlohmann::json body = parse_json(request.body.empty() ? "{}" : request.body);
  try {
    change.force |= body.value("Force", false);
    for (const std::string& name : body.value("Skip", std::vector<std::string>())) {
      // A node that has left and joined again has two rows.
      auto node = view.first<model::Node>(
          [&](const auto& one) { return one.description.hostname == name && !one.has_left(); });
      if (!node) {
        SKEP_TRY_ASSIGN(node, api::find_node(view, name));
      }
      change.skipped.push_back(node->id);
    }
    if (action == Action::install) SKEP_TRY(read_release(*view.cluster(), body, change));
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid,
                "the body isn't a JSON object, or one of its fields has the wrong type");
  }
  change.release.revision = base::RandomIds().next().low | 1;
  return change;
}

template <Action Wanted>
Answer change(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  SKEP_CO_TRY_ASSIGN(const PluginChange asked, read_change(*store, request, Wanted));
  const store::Row<model::Cluster> cluster = store->cluster();
  const model::InstalledPlugin* plugin = find_plugin(*cluster, asked.name);
  const model::PluginRelease after =
      !plugin || Wanted == Action::install
          ? asked.release
          : release_for(*plugin, Wanted).value_or(model::PluginRelease());
  SKEP_CO_TRY(co_await context.control.write(request_for(asked)));
  const nlohmann::json json = {{"Revision", std::to_string(asked.release.revision)},
                               {"Change", difference(latest_of(plugin), after)}};
  co_return Response::json(api::json_text(json));
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/installed-plugins/{name}", &show_rollout, Role::admin, Fresh::required},
    {"PUT", "/skep/v1/installed-plugins/{name}", &change<Action::install>, Role::admin,
     Fresh::required},
    {"POST", "/skep/v1/installed-plugins/{name}/resume", &change<Action::resume>, Role::admin,
     Fresh::required},
    {"POST", "/skep/v1/installed-plugins/{name}/rollback", &change<Action::roll_back>, Role::admin,
     Fresh::required},
    {"DELETE", "/skep/v1/installed-plugins/{name}", &change<Action::remove>, Role::admin},
};

}  // namespace

constinit const DaemonFeature kDaemon = {.rules = &kRules, .routes = &kRoutes};

}  // namespace skep::plugins
