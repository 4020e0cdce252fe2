// The rows of data answer most questions. Only a volume that was made on a worker itself needs a search.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/volume_checks.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/model/stack.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/store/volumes.hpp"
#include "core/templates/template.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/remote/node_client.hpp"

namespace skep::api {
namespace {

constexpr size_t kVolumeNodesNamedMax = 5;  // in one message

// A worker chooses its host name, and the user will paste this into a shell.
std::string safe_name_of(const store::View& view, const store::Row<model::Node>& node) {
  const std::string& hostname = node->description.hostname;
  const bool is_usable = model::is_alphanumeric(hostname, "-._") && !hostname.starts_with('-') &&
                         find_node(view, hostname).value_or(nullptr) == node;
  return is_usable ? hostname : node->id.str();
}

bool has_files(const store::View& view, const model::Data& row) {
  return row.state == model::Data::State::live && !data::is_lost(view, row);
}

model::VolumeDriverConfig driver_in(const model::Mount& mount) {
  return mount.volume ? mount.volume->driver.value_or(model::VolumeDriverConfig())
                      : model::VolumeDriverConfig();
}

// Whether the volume of `row` is what `wanted` asks for. A share's other options, such as its password, hold
// for each node that has yet to create it.
bool is_as_wanted(const model::Data& row, const model::VolumeDriverConfig& wanted) {
  const model::VolumeDriverConfig present = row.driver.value_or(model::VolumeDriverConfig());
  if (model::is_plain_volume(present) && model::is_plain_volume(wanted)) return true;
  if (model::volume_driver_name(present.name) != model::volume_driver_name(wanted.name))
    return false;
  const auto is_template = [](const auto& option) { return templates::is_template(option.second); };
  if (std::ranges::any_of(wanted.options, is_template)) return true;
  return row.shared ? model::share_address(present) == model::share_address(wanted)
                    : present.options == wanted.options;
}

// Whether the mount says how its volume is to be made, and says something else than in `before`.
bool asks_anew(const model::ServiceSpec* before, const model::Mount& mount) {
  if (mount.type != model::MountType::volume || !mount.volume) return false;
  const std::vector<model::Mount> none;
  const std::vector<model::Mount>& mounts = before ? before->task.container.mounts : none;
  const auto old = std::ranges::find(mounts, mount.source, &model::Mount::source);
  if (old == mounts.end()) return mount.volume->driver.has_value();
  // Without options, only a stack's own volume says anything: that it is a plain one.
  return driver_in(*old) != driver_in(mount) &&
         (mount.volume->driver || mount.volume->labels.contains(model::kStackLabel));
}

asio::awaitable<void> drop_those_on(Context& context, model::NodeId node,
                                    std::set<std::string>& absent) {
  const Request asker = Request::routine();
  const std::set<std::string> names = absent;  // other calls change it meanwhile
  for (const std::string& name : names) {
    const Result<std::string> found =
        co_await fetch_from_node(context, asker, node, "GET", "/volumes/" + name, kInspectBytesMax);
    if (found) absent.erase(name);
    if (!found && found.error().kind != ErrorKind::not_found) break;
  }
}

}  // namespace

std::vector<std::string> other_nodes_with(const Context& context, const Request& request,
                                          const std::string& volume) {
  const store::View* view = need_store(context).value_or(nullptr);
  if (!view || request.forwarded || context.volumes.find(volume) || model::names_a_bind(volume))
    return {};
  std::vector<std::string> nodes;
  for (const data::DataRow& row : data::named(*view, volume)) {
    if (!has_files(*view, *row) || row->node == context.control.membership().node) continue;
    if (nodes.size() == kVolumeNodesNamedMax) {
      nodes.emplace_back("others");
      break;
    }
    if (const store::Row<model::Node> node = view->node(row->node))
      nodes.push_back(safe_name_of(*view, node));
  }
  return nodes;
}

Status check_volumes_are_here(const Context& context, const Request& request,
                              const model::ContainerSpec& container) {
  for (const model::Mount& mount : container.mounts) {
    if (!model::may_be_local(mount)) continue;
    const std::vector<std::string> nodes = other_nodes_with(context, request, mount.source);
    if (nodes.empty()) continue;
    return fail(ErrorKind::conflict,
                fmt::format("volume {0} isn't on this node, but on {1}; use `skep --node {2} run`, "
                            "or `volume create {0}` for another, empty one here",
                            mount.source, model::join(nodes, ", "), nodes.front()));
  }
  return {};
}

Status check_volume_options(const store::View& store, const model::ServiceSpec* before,
                            const model::ServiceSpec& spec) {
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (!asks_anew(before, mount)) continue;
    for (const data::DataRow& row : data::named(store, mount.source)) {
      const bool is_own =
          std::ranges::count(row->mounts, spec.name, &model::ServiceMount::service) > 0 ||
          (!row->owner.empty() && row->owner == spec.owner);
      const store::Row<model::Node> node = store.node(row->node);
      if (!is_own || !node || !has_files(store, *row) || is_as_wanted(*row, driver_in(mount)))
        continue;
      return fail(
          ErrorKind::conflict,
          fmt::format(
              "volume {0} on {1} was made with another driver or other options, and would "
              "keep them; give it a new name, and take the data along with `skep volume "
              "backup` and `restore`; to start empty, stop its services and run `skep --node {1} "
              "volume rm {0}`",
              mount.source, safe_name_of(store, node)));
    }
  }
  return {};
}

asio::awaitable<Result<std::vector<std::string>>> absent_volumes(Context& context,
                                                                 std::vector<std::string> volumes) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_whole_store(context));
  std::set<std::string> absent;
  for (const std::string& name : volumes) {
    // A spec with a bad name is refused anyway, and a template stands for many volumes.
    if (model::validate_volume_name(name) && data::named(*store, name).empty() &&
        !store::volume_named(*store, name))
      absent.insert(name);
  }
  if (absent.empty()) co_return std::vector<std::string>();
  std::vector<model::NodeId> nodes;
  store->each<model::Node>([&](const store::Row<model::Node>& node) {
    if (!store::is_silent(*store, node->id)) nodes.push_back(node->id);
  });
  SKEP_CO_TRY(may_ask_nodes(nodes.size(), "create the external volumes with `skep --node NODE`"));
  const auto ask = [&](size_t index) { return drop_those_on(context, nodes[index], absent); };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return std::vector(absent.begin(), absent.end());
}

Status check_external_volumes(const store::View& store, const std::vector<std::string>& absent) {
  if (absent.empty()) return {};
  std::set<std::string> unknown(absent.begin(), absent.end());
  store.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = store.spec_of(*service);
    for (const model::Mount& mount : spec->task.container.mounts) unknown.erase(mount.source);
  });
  if (unknown.empty()) return {};
  return fail(ErrorKind::invalid,
              fmt::format("volume {0} is external, but no node that answers has it; compare its "
                          "name with `skep volume ls --all-nodes`, or run `skep volume create {0}`",
                          *unknown.begin()));
}

}  // namespace skep::api
