// A search is one request to each node, whose answer has a digit for each name.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/volume_checks.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/rules/mounts.hpp"
#include "core/store/volumes.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/api/remote/node_client.hpp"

namespace skep::api {
namespace {

constexpr size_t kVolumeNodesNamedMax = 5;  // in one message
constexpr size_t kNamesAskedAtOnce = 64;    // even the longest paths then fit into a header
constexpr char kNotSeen = '-';

std::optional<data::Sighting> sight_volume(const Context& context, const std::string& name) {
  const Result<agent::Volume> volume = context.volumes.find(name);
  if (!volume || volume->cluster || volume->data.state == data::Mark::State::spare ||
      volume->mark.role == model::VolumeMark::Role::copy)
    return std::nullopt;
  const model::Storage of_driver =
      volume->scope == "global" ? model::Storage::shared : model::Storage::local;
  const model::Storage storage =
      model::storage_of({volume->driver, volume->options}, volume->labels, of_driver);
  if (storage != model::Storage::local) return data::Sighting::share;
  return volume->data.id ? data::Sighting::marked : data::Sighting::files;
}

std::optional<data::Sighting> sight_path(const Result<agent::PathKind>& kind) {
  if (kind == agent::PathKind::shared) return data::Sighting::share;
  if (kind == agent::PathKind::empty_folder) return data::Sighting::empty_folder;
  if (kind == agent::PathKind::folder || kind == agent::PathKind::other)
    return data::Sighting::files;
  return std::nullopt;
}

asio::awaitable<void> search_node(Context& context, model::NodeId node,
                                  const std::vector<std::string>& names, data::Sightings& seen) {
  const Request asker = Request::routine();
  for (size_t first = 0; first < names.size(); first += kNamesAskedAtOnce) {
    const size_t count = std::min(kNamesAskedAtOnce, names.size() - first);
    std::string target = "/skep/v1/volume-search?";
    for (size_t i = 0; i < count; ++i) target += "&name=" + escape(names[first + i]);
    const Result<std::string> answer =
        co_await fetch_from_node(context, asker, node, "GET", target, count + 2);
    if (!answer || answer->size() != count + 2) co_return;
    for (size_t i = 0; i < count; ++i) {
      const int digit = (*answer)[i + 1] - '0';
      if (digit >= 0 && digit <= static_cast<int>(data::Sighting::share))
        seen[names[first + i]][node] = static_cast<data::Sighting>(digit);
    }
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
    if (row->state != model::Data::State::live || data::is_lost(*view, *row) ||
        row->node == context.control.membership().node)
      continue;
    if (nodes.size() == kVolumeNodesNamedMax) {
      nodes.emplace_back("others");
      break;
    }
    if (const store::Row<model::Node> node = view->node(row->node))
      nodes.push_back(data::safe_name_of(*view, *node));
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

asio::awaitable<Result<data::Sightings>> search_nodes(Context& context,
                                                      std::set<std::string> names) {
  data::Sightings seen;
  if (names.empty()) co_return seen;
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_whole_store(context));
  std::vector<model::NodeId> nodes;
  store->each<model::Node>([&](const store::Row<model::Node>& node) {
    if (!store::is_silent(*store, node->id)) nodes.push_back(node->id);
  });
  if (!may_ask_nodes(nodes.size(), "")) nodes.assign(1, context.control.membership().node);
  const std::vector<std::string> list(names.begin(), names.end());
  const auto ask = [&](size_t index) { return search_node(context, nodes[index], list, seen); };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return seen;
}

Answer answer_search(Context& context, const Request& request, Exchange&) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers ask this; use `skep volume ls`");
  agent::PathProbes probes(context.loop.get_executor());
  std::string digits;
  for (const std::string& name : request.query_values("name")) {
    std::optional<data::Sighting> sighting = sight_volume(context, name);
    if (model::names_a_bind(name))
      sighting = sight_path(co_await probes.kind_of(name, agent::PathQuestion::sharing));
    digits += sighting ? static_cast<char>('0' + static_cast<int>(*sighting)) : kNotSeen;
  }
  co_return Response::json('"' + digits + '"');
}

asio::awaitable<Status> tell_of_volumes(Context& context, std::vector<model::VolumeNews> news) {
  for (const model::VolumeNews& one : news) SKEP_CO_TRY(co_await context.control.write(one));
  co_return Status();
}

Status check_external_volumes(const store::View& store, const std::vector<std::string>& external,
                              const data::Sightings& seen) {
  std::set<std::string> unknown;
  for (const std::string& name : external) {
    // A spec with a bad name is refused anyway, and a template stands for many volumes.
    if (model::validate_volume_name(name) && !seen.contains(name) &&
        data::named(store, name).empty() && !store::volume_named(store, name))
      unknown.insert(name);
  }
  if (unknown.empty()) return {};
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
