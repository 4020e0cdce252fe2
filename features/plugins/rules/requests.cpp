// Checks a request against the cluster, and begins a rollout or removes the plugin.
// SPDX-License-Identifier: Apache-2.0
#include "features/plugins/rules/requests.hpp"

#include <fmt/core.h>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/requests/image_requests.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/plugins.hpp"
#include "core/store/draft.hpp"
#include "features/plugins/feature.hpp"
#include "features/plugins/rules/rollout.hpp"

namespace skep::plugins {
namespace {

using model::DriverKind, model::InstalledPlugin, model::PluginChange;
using Action = PluginChange::Action;

constexpr size_t kVersionBytesMax = 63;
constexpr size_t kSkippedMax = 256;

Status check_name(const PluginChange& change) {
  const std::string& name = change.name;
  if (!model::is_plugin_name(name))
    return fail(ErrorKind::invalid,
                "a plugin's id must have 1 to 63 characters of a-z, 0-9 and '-'");
  const bool is_built_in = model::is_among(name, model::kShippedDrivers) ||
                           model::is_among(name, "balancer ebpf ipvs local") ||
                           (change.kind == DriverKind::network &&
                            model::is_among(model::network_driver_name(name),
                                            "bridge host ipvlan macvlan null overlay"));
  if (is_built_in)
    return fail(ErrorKind::invalid,
                "skep uses the name " + name + " itself; build the driver with another id");
  if (change.kind < DriverKind::network)
    return fail(ErrorKind::invalid,
                name +
                    " must be exactly one of a volume driver, a network driver and a balancer; "
                    "name a runtime in each node's skepd.toml");
  return {};
}

Status check_files(const store::View& view, const PluginChange& change) {
  const store::Row<model::Cluster> cluster = view.cluster();
  const model::StoredImage* image =
      requests::find_stored_image(cluster->images, "@" + change.release.image);
  if (!image)
    return fail(ErrorKind::not_found,
                "the managers don't have the files of " + change.name + "; install it again");
  const auto lacks_file = [&](const model::Node& node) {
    const std::string& architecture = node.description.platform.architecture;
    return !node.has_left() && !architecture.empty() &&
           !model::manifest_for(*image, architecture) &&
           std::ranges::count(change.skipped, node.id) == 0;
  };
  const store::Row<model::Node> node = view.first<model::Node>(lacks_file);
  if (!node) return {};
  return fail(
      ErrorKind::invalid,
      fmt::format("{0} is {1}, and no file of {2} is; add that build to the command, or --skip {0}",
                  node->shown_name(),
                  model::normal_architecture(node->description.platform.architecture),
                  change.name));
}

// Gives the release the balancer's full name, for which "ipvs" is short.
Status check_choice(const store::View& view, PluginChange& change) {
  std::map<std::string, bool> balancers;  // whether a swap to each changes some node's tunnel
  size_t nodes = 0;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (node->has_left()) return;
    ++nodes;
    for (const model::DriverReport& driver : node->description.drivers) {
      if (driver.kind == DriverKind::balancer)
        balancers[driver.name] |=
            model::balancer_of(*node) && driver.private_tunnel != model::has_private_tunnel(*node);
    }
  });
  std::string& name = change.release.version;
  if (!balancers.contains(name) && balancers.contains("lb-" + name)) name = "lb-" + name;
  if (!balancers.contains(name))
    return fail(ErrorKind::not_found, "no node has a balancer " + name + "; see `skep plugin ls`");
  if (!balancers[name] || nodes == 1 || change.force) return {};
  return fail(
      ErrorKind::conflict,
      name +
          " and the present balancer have different tunnels, so until all nodes have swapped, a "
          "published "
          "port can't reach the tasks of nodes that use the other one; add --force to swap anyway");
}

// The balancer that all nodes use, as a release to roll back to. None if they differ.
std::vector<model::PluginRelease> present_choice(const store::View& view,
                                                 const model::PluginRelease& next) {
  std::set<std::string> names;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (model::balancer_of(*node) && !node->has_left())
      names.insert(model::balancer_of(*node)->name);
  });
  if (names.size() != 1) return {};
  return {{.revision = next.revision, .version = *names.begin(), .monitor = next.monitor}};
}

Status check_release(const store::View& view, PluginChange& change) {
  const model::PluginRelease& release = change.release;
  if (!release || release.version.size() > kVersionBytesMax ||
      model::printable(release.version) != release.version)
    return fail(ErrorKind::invalid, "a plugin's version must have at most 63 printable characters");
  if (release.settings.size() > kSettingsBytesMax)
    return fail(ErrorKind::invalid, "a plugin's settings can have at most 8 KiB");
  if (release.monitor < model::Nanoseconds() || release.monitor > std::chrono::hours(1))
    return fail(ErrorKind::invalid, "the time to monitor must be at most 1h");
  if (change.skipped.size() > kSkippedMax)
    return fail(ErrorKind::invalid, "at most 256 nodes can be skipped");
  if (change.name == model::kBalancerChoice && release.image.empty())
    return check_choice(view, change);
  SKEP_TRY(check_name(change));
  return check_files(view, change);
}

// Checks a new release against the other plugins.
Status check_room(const model::Cluster& cluster, const PluginChange& change) {
  size_t bytes = change.release.settings.size();
  for (const InstalledPlugin& other : cluster.plugins) {
    bytes += other.current.settings.size() +
             (other.name == change.name ? 0 : other.next.settings.size());
    for (const model::PluginRelease& one : other.earlier) bytes += one.settings.size();
    if (other.name != change.name && other.kind == change.kind &&
        model::served_name(other.kind, other.name) == model::served_name(change.kind, change.name))
      return fail(
          ErrorKind::conflict,
          fmt::format(
              "users would know both {} and the installed {} as the driver {}; remove that first",
              change.name, other.name, model::served_name(change.kind, change.name)));
  }
  if (bytes > kAllSettingsBytesMax)
    return fail(ErrorKind::exhausted,
                "the present and earlier settings of all plugins can have at most 128 KiB; remove "
                "a plugin first");
  if (cluster.plugins.size() >= kPluginsMax && !find_plugin(cluster, change.name))
    return fail(ErrorKind::exhausted, "a cluster can have 16 installed plugins; remove one first");
  return {};
}

// Something that would stop working without the plugin, such as "service db". Empty if there is nothing.
std::string user_of(const store::View& view, const InstalledPlugin& plugin) {
  const store::Row<model::Cluster> cluster = view.cluster();
  const InstalledPlugin* choice = find_plugin(*cluster, model::kBalancerChoice);
  if (choice && (choice->current.version == plugin.name || choice->next.version == plugin.name))
    return "the cluster, as its balancer; choose another with `skep plugin balancer`";
  const auto network = view.first<model::Network>([&](const model::Network& one) {
    return plugin.kind == DriverKind::network &&
           one.spec.driver == model::network_driver_name(plugin.name);
  });
  if (network) return "network " + network->spec.name + "; remove that first";
  if (plugin.kind != DriverKind::volume) return {};
  const auto service = view.first<model::Service>([&](const model::Service& one) {
    return std::ranges::any_of(
        view.spec_of(one)->task.container.mounts, [&](const model::Mount& mount) {
          return mount.volume && mount.volume->driver && mount.volume->driver->name == plugin.name;
        });
  });
  if (service) return "service " + service->name + "; remove that first";
  const auto volume = view.first<model::ClusterVolume>(
      [&](const model::ClusterVolume& one) { return one.spec.driver == plugin.name; });
  return volume ? "cluster volume " + volume->spec.name + "; remove that first" : "";
}

// A node's word can be outdated or false, so `force` overrides it. No node unloads a driver that a container uses.
Status check_unused(const store::View& view, const InstalledPlugin& plugin, bool force) {
  if (const std::string user = user_of(view, plugin); !user.empty())
    return fail(ErrorKind::conflict, "plugin " + plugin.name + " is used by " + user);
  const auto node = view.first<model::Node>([&](const model::Node& one) {
    const model::DriverReport* driver = report_of(one, plugin.name);
    return !one.has_left() && driver && driver->in_use &&
           driver->source == model::DriverReport::Source::cluster;
  });
  if (!node || force) return {};
  const std::string host = node->shown_name();
  const std::string what =
      plugin.kind == DriverKind::volume
          ? "has volumes on " + host + ", as `skep volume ls --all-nodes` shows; remove them"
      : plugin.kind == DriverKind::network ? "has networks on " + host + "; remove them"
                                           : "is the balancer of " + host + "; choose another";
  return fail(
      ErrorKind::conflict,
      fmt::format(
          "plugin {0} {1} first, or run `skep plugin rm --force {0}`, which deletes no data",
          plugin.name, what));
}

// Stores `cluster`, without the images of the plugin `name` that none of its releases has.
void put_without_unused_images(store::Draft& draft, model::Cluster cluster,
                               const std::string& name) {
  const InstalledPlugin* plugin = find_plugin(cluster, name);
  const std::string image_name = model::full_image_name(model::plugin_image_name(name));
  std::erase_if(cluster.images, [&](const model::StoredImage& image) {
    if (image.name != image_name) return false;
    return !plugin ||
           (image.digest != plugin->current.image && image.digest != plugin->next.image &&
            std::ranges::count(plugin->earlier, image.digest, &model::PluginRelease::image) == 0);
  });
  draft.put(std::move(cluster));
}

}  // namespace

const InstalledPlugin* find_plugin(const model::Cluster& cluster, const std::string& name) {
  const auto found = std::ranges::find(cluster.plugins, name, &InstalledPlugin::name);
  return found == cluster.plugins.end() ? nullptr : &*found;
}

Result<model::PluginRelease> release_for(const InstalledPlugin& plugin, Action action) {
  if (action == Action::remove) return model::PluginRelease();
  if (action == Action::resume) return plugin.next ? plugin.next : plugin.current;
  if (plugin.next && (plugin.current || plugin.earlier.empty())) return plugin.current;
  if (!plugin.earlier.empty()) return plugin.earlier.back();
  return fail(
      ErrorKind::conflict,
      plugin.name == model::kBalancerChoice
          ? "there is no earlier balancer to return to; choose one with `skep plugin balancer`"
          : "plugin " + plugin.name +
                " has no earlier version; install one, or remove it with `skep plugin rm`");
}

std::string rollback_advice(const InstalledPlugin& plugin) {
  const model::PluginRelease& latest = plugin.next ? plugin.next : plugin.current;
  const model::PluginRelease back =
      release_for(plugin, Action::roll_back).value_or(model::PluginRelease());
  const bool has_same_file = !back.image.empty() && back.image == latest.image;
  return fmt::format("`skep plugin rollback {}` {}", plugin.name,
                     !back           ? "removes it"
                     : has_same_file ? "returns to its earlier settings"
                                     : "returns to " + back.version);
}

Error not_installed(const std::string& name) {
  return {ErrorKind::not_found,
          model::is_among(name, model::kShippedDrivers)
              ? name + " is one of skep's own drivers, whose settings are in each node's skepd.toml"
              : "the cluster has no installed plugin " + name + "; see `skep plugin ls`"};
}

Status change_plugin(store::Draft& draft, PluginChange change) {
  model::Cluster cluster = *draft.cluster();
  auto plugin = std::ranges::lower_bound(cluster.plugins, change.name, {}, &InstalledPlugin::name);
  const bool exists = plugin != cluster.plugins.end() && plugin->name == change.name;
  if (change.action != Action::install) {
    if (!exists) return fail(not_installed(change.name));
    const uint64_t revision = change.release.revision;
    SKEP_TRY_ASSIGN(change.release, release_for(*plugin, change.action));
    if (!change.release) {
      SKEP_TRY(check_unused(draft, *plugin, change.force));
      cluster.plugins.erase(plugin);
      put_without_unused_images(draft, std::move(cluster), change.name);
      return {};
    }
    change.release.revision = revision;
    change.kind = plugin->kind;
    change.force = true;
  }
  // Skipped nodes stay so until there are other files, or another balancer is chosen.
  const std::string& image = change.release.image;
  const bool has_new_files =
      !exists ||
      (change.action == Action::install &&
       (image.empty() || image != (plugin->next ? plugin->next : plugin->current).image));
  for (const model::NodeId node : has_new_files ? std::vector<model::NodeId>() : plugin->skipped) {
    if (draft.node(node) && std::ranges::count(change.skipped, node) == 0)
      change.skipped.push_back(node);
  }
  SKEP_TRY(check_release(draft, change));
  if (exists && plugin->kind != change.kind)
    return fail(ErrorKind::conflict,
                "the installed " + change.name + " is another kind of driver; remove it first");
  if (change.action == Action::install) SKEP_TRY(check_room(cluster, change));
  if (!exists) plugin = cluster.plugins.insert(plugin, {change.name, change.kind});
  const bool is_rollback =
      change.action == Action::resume
          ? plugin->is_rollback
          : change.action == Action::roll_back && (!plugin->next || !plugin->current);
  *plugin = {change.name, change.kind, plugin->current, plugin->earlier, change.release};
  plugin->skipped = change.skipped;
  plugin->is_rollback = is_rollback;
  if (!exists && change.name == model::kBalancerChoice)
    plugin->earlier = present_choice(draft, change.release);
  put_without_unused_images(draft, std::move(cluster), change.name);
  return {};
}

model::FeatureRequest request_for(const PluginChange& change) {
  proto::PluginChange message;
  codec::encode(change, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime) {
  proto::PluginChange message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the request about a plugin can't be decoded");
  SKEP_TRY_ASSIGN(PluginChange change, codec::decode(message));
  return change_plugin(draft, std::move(change));
}

}  // namespace skep::plugins
