// A search is one request to each node, whose answer has a digit for each name. With `written` or `database` in its
// query, only a volume of that kind is seen.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/volume_checks.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/base/url.hpp"
#include "core/data/left_data.hpp"
#include "core/data/replicas.hpp"
#include "core/model/limits.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"
#include "daemon/agent/images/image_config.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "daemon/agent/volumes/database_folder.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/agent/volumes/volume_snapshots.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/api/handler/large_read.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::api {
namespace {

constexpr size_t kNamesAskedAtOnce = 64;            // even the longest paths then fit into a header
constexpr std::chrono::seconds kReportWaitMax{45};  // a node looks at large folders less often
constexpr char kNotSeen = '-';

asio::awaitable<std::optional<data::Sighting>> sight_volume(const Context& context,
                                                            agent::PathProbes& probes,
                                                            std::string name) {
  const Result<agent::Volume> volume = context.volumes.find(name);
  if (!volume || volume->cluster || volume->data.state == data::Mark::State::spare ||
      volume->mark.role == model::VolumeMark::Role::copy)
    co_return std::nullopt;
  const model::Storage of_driver =
      volume->scope == "global" ? model::Storage::shared : model::Storage::local;
  const model::Storage storage =
      model::storage_of({volume->driver, volume->options}, volume->labels, of_driver);
  if (storage != model::Storage::local) co_return data::Sighting::share;
  if (!volume->data.id || volume->path.empty()) co_return data::Sighting::files;
  const auto kind = co_await probes.kind_of(volume->path, agent::PathQuestion::sharing);
  co_return kind == agent::PathKind::empty_folder ? data::Sighting::leftover
                                                  : data::Sighting::files;
}

std::optional<data::Sighting> sight_path(const Result<agent::PathKind>& kind) {
  if (kind == agent::PathKind::shared) return data::Sighting::share;
  if (kind == agent::PathKind::empty_folder) return data::Sighting::empty_folder;
  if (kind == agent::PathKind::folder || kind == agent::PathKind::other)
    return data::Sighting::files;
  return std::nullopt;
}

asio::awaitable<void> search_node(Context& context, model::NodeId node, std::string query,
                                  const std::vector<std::string>& names, data::Sightings& seen) {
  const Request asker = Request::routine();
  for (size_t first = 0; first < names.size(); first += kNamesAskedAtOnce) {
    const size_t count = std::min(kNamesAskedAtOnce, names.size() - first);
    std::string target = "/skep/v1/volume-search?" + query;
    for (size_t i = 0; i < count; ++i) target += "&name=" + model::url_escape(names[first + i]);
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

// A manager also finds what was made on a node itself.
asio::awaitable<Result<std::vector<std::string>>> other_nodes_with(Context& context,
                                                                   std::string volume) {
  const Result<data::Elsewhere> known = co_await context.control.find_volume(volume);
  std::vector<std::string> nodes;
  // Workers are upgraded before their managers.
  if (!known && known.error().kind == ErrorKind::unimplemented) co_return nodes;
  if (!known) co_return fail(known.error());
  if (!known->nodes.empty() || !need_whole_store(context)) co_return known->nodes;
  std::set<std::string> names;
  names.insert(volume);
  SKEP_CO_TRY_ASSIGN(data::Sightings seen, co_await search_nodes(context, std::move(names)));
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_whole_store(context));
  for (const auto& [id, sighting] : seen[volume]) {
    const store::Row<model::Node> node = store->node(id);
    if (node && sighting != data::Sighting::leftover && nodes.empty() &&
        id != context.control.membership().node)
      nodes.push_back(data::safe_name_of(*store, *node));
  }
  co_return nodes;
}

asio::awaitable<Status> forget_former_id(Context& context, const model::Data& volume) {
  const Request asker = Request::routine();
  NodeRequest create;
  create.method = "POST";
  create.target = "/volumes/create";
  create.body = "{\"Name\":\"" + volume.name + "\"}";  // a valid name needs no escapes
  SKEP_CO_TRY_ASSIGN(const std::unique_ptr<NodeReply> reply,
                     co_await ask_node(context, asker, volume.node, std::move(create)));
  co_return co_await reply->check();
}

// Learns of first writes, if the change could do harm to them.
asio::awaitable<Status> look_at_predecessor(Context& context, const data::Succession& change) {
  const model::ServiceSpec *former = change.former.get(), &spec = change.spec;
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  if (!former && !spec.owner.empty()) {
    std::vector<store::Row<model::Task>> dropped;
    for (const auto& other : store->tagged<model::Service>(store::stack_tag(spec.owner))) {
      if (std::ranges::count(change.beside, other->name, &model::ServiceSpec::name) == 0)
        std::ranges::copy(store->tasks_of_slot(other->id, model::Slot(1)),
                          std::back_inserter(dropped));
    }
    co_return co_await await_first_writes(context, std::move(dropped), std::set<std::string>());
  }
  const store::Row<model::Service> service = store->service_by_name(spec.name);
  if (!former || !service) co_return Status();
  const model::ContainerSpec &old = former->task.container, &next = spec.task.container;
  const bool multiplies =
      model::concurrent_tasks(*former) == 1 && model::concurrent_tasks(spec) > 1;
  if (!multiplies && old.image == next.image && old.mounts == next.mounts) co_return Status();
  std::set<std::string> kept;
  for (const model::Mount& mount : next.mounts) {
    if (!multiplies) kept.insert(mount.source);
  }
  auto tasks = store->tasks_of_slot(service->id, model::Slot(1));
  co_return co_await await_first_writes(context, std::move(tasks), std::move(kept));
}

asio::awaitable<Status> refuse_empty_start(Context& context, const data::Succession& change,
                                           const data::Sightings& seen) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  if (data::data_at_stake(*store, change).empty()) co_return Status();
  // An image may be yet to be built, or be only on other nodes. The mounts are checked all the same.
  const Result<std::vector<std::string>> paths = co_await image_volumes(context, change.spec);
  SKEP_CO_TRY_ASSIGN(store, need_whole_store(context));
  co_return data::check_nothing_is_left(*store, change, seen,
                                        paths ? std::optional(*paths) : std::nullopt);
}

asio::awaitable<Status> refuse_further_replicas(Context& context, const data::Succession& change) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const std::vector<data::DataRow> rows =
      data::data_of_only_replica(*store, change.former.get(), change.spec);
  for (const data::DataRow& row : rows) {
    const std::vector<std::string> name(1, row->name);
    data::Sightings databases;
    co_await search_node(context, row->node, "database=1", name, databases);
    if (!databases.empty()) co_return fail(data::replicated_database(row->name));
    SKEP_CO_TRY(data::check_can_be_shared(change.spec, *row));
  }
  co_return Status();
}

// A project's folder may have another service's database inside it, so only its top counts.
asio::awaitable<bool> has_database(Context& context, agent::PathProbes& probes, std::string name) {
  const Result<agent::Volume> volume = context.volumes.find(name);
  const std::string path = volume ? volume->path : name;
  const int levels = volume && !volume->labels.contains(model::kStackFolderLabel) ? 3 : 1;
  // The probe keeps a path that hangs from blocking a thread.
  if (!model::names_a_bind(path) ||
      co_await probes.kind_of(path, agent::PathQuestion::sharing) != agent::PathKind::folder)
    co_return false;
  bool found = false;
  LargeRead read = co_await LargeRead::begin(context);
  const auto look = [&] {
    found = agent::holds_database(path, levels);
    return Status();
  };
  co_return co_await read.run(look) && found;
}

}  // namespace

asio::awaitable<Status> check_volumes_are_here(Context& context,
                                               const model::ContainerSpec& container) {
  for (const model::Mount& mount : container.mounts) {
    if (!model::may_be_local(mount) || context.volumes.find(mount.source)) continue;
    const auto nodes = co_await other_nodes_with(context, mount.source);
    const std::string way_out = "`volume create " + mount.source + "` for an empty one here";
    if (!nodes) {
      co_return fail(
          ErrorKind::unavailable,
          fmt::format("volume {} isn't on this node, which can't ask the managers whether "
                      "another has it ({}); try again later, or use {}",
                      mount.source, nodes.error().message, way_out));
    }
    if (nodes->empty()) continue;
    co_return fail(
        ErrorKind::conflict,
        fmt::format("volume {} isn't on this node, but on {}; use `skep --node {} run`, or {}",
                    mount.source, model::join(*nodes, ", "), nodes->front(), way_out));
  }
  co_return Status();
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
  const auto ask = [&](size_t index) { return search_node(context, nodes[index], "", list, seen); };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return seen;
}

asio::awaitable<std::optional<data::Sighting>> sight_on(Context& context, model::NodeId node,
                                                        std::string name) {
  const std::vector<std::string> names(1, name);
  data::Sightings seen;
  co_await search_node(context, node, "", names, seen);
  co_return seen.empty() ? std::nullopt : std::optional(seen[name][node]);
}

Answer answer_search(Context& context, const Request& request, Exchange&) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers ask this; use `skep volume ls`");
  agent::PathProbes probes(context.loop.get_executor());
  std::string digits;
  for (const std::string& name : request.query_values("name")) {
    std::optional<data::Sighting> sighting;
    if (request.query_flag("written")) {
      const Result<bool> is_unwritten = co_await context.copies.snapshots().is_unwritten(name);
      if (is_unwritten && !*is_unwritten) sighting = data::Sighting::files;
    } else if (request.query_flag("database")) {
      if (co_await has_database(context, probes, name)) sighting = data::Sighting::files;
    } else if (model::names_a_bind(name)) {
      sighting = sight_path(co_await probes.kind_of(name, agent::PathQuestion::sharing));
    } else {
      sighting = co_await sight_volume(context, probes, name);
    }
    digits += sighting ? static_cast<char>('0' + static_cast<int>(*sighting)) : kNotSeen;
  }
  co_return Response::json('"' + digits + '"');
}

asio::awaitable<Status> await_first_writes(Context& context,
                                           std::vector<store::Row<model::Task>> tasks,
                                           std::set<std::string> ignored) {
  std::map<model::NodeId, std::vector<std::string>> by_node;
  for (const store::Row<model::Task>& task : tasks) {
    for (const std::string& name : task->status.unwritten_folders) {
      if (task->ended() || ignored.contains(name)) continue;
      std::vector<std::string>& names = by_node[task->node];
      if (std::ranges::count(names, name) == 0) names.push_back(name);
    }
  }
  const std::vector<std::pair<model::NodeId, std::vector<std::string>>> questions(by_node.begin(),
                                                                                  by_node.end());
  data::Sightings written;
  const auto ask = [&](size_t index) {
    const auto& [node, names] = questions[index];
    return search_node(context, node, "written=1", names, written);
  };
  co_await for_many_nodes(context, questions.size(), ask);
  const base::MonoTime end = base::mono_time() + kReportWaitMax;
  for (const store::Row<model::Task>& task : tasks) {
    for (const std::string& name : task->status.unwritten_folders) {
      while (written[name].contains(task->node)) {
        SKEP_CO_TRY_ASSIGN(const store::View* store, need_whole_store(context));
        const store::Row<model::Task> now = store->task(task->id);
        if (!now || now->ended() || !model::is_unwritten(now->status, name)) break;
        if (base::mono_time() > end)
          co_return fail(ErrorKind::deadline,
                         "the first write to volume " + name + " isn't recorded yet; try again");
        co_await async::sleep_for(std::chrono::milliseconds(100));
      }
    }
  }
  co_return Status();
}

asio::awaitable<Result<std::vector<std::string>>> image_volumes(Context& context,
                                                                const model::ServiceSpec& spec) {
  const std::string& name = spec.task.container.image;
  Result<agent::Image> image = co_await context.images.find(name);
  if (!image) {
    const auto login = agent::registry_auth(spec.task.registry_auth);
    SKEP_CO_TRY_ASSIGN(image, co_await context.images.pull(name, login, nullptr));
  }
  const agent::ImageConfig config = agent::parse_image_config(image->config_json);
  SKEP_CO_TRY(agent::validate_image_config(config, spec.task.container));
  co_return config.volumes;
}

asio::awaitable<Status> refuse_loss_of_data(Context& context,
                                            const std::vector<model::ServiceSpec>& specs,
                                            const data::Sightings& seen) {
  for (const model::ServiceSpec& spec : specs) {
    SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
    const data::Succession change = data::succession_of(*store, spec, specs);
    Status kept = co_await look_at_predecessor(context, change);
    if (kept) kept = co_await refuse_empty_start(context, change, seen);
    if (kept) kept = co_await refuse_further_replicas(context, change);
    if (!kept) co_return fail(kept.error().within("service " + spec.name));
  }
  co_return Status();
}

asio::awaitable<Status> tell_of_volumes(Context& context, std::vector<model::VolumeNews> news) {
  for (const model::VolumeNews& one : news) {
    if (!model::names_a_bind(one.record.name) && !one.record.reported_shared)
      SKEP_CO_TRY(co_await forget_former_id(context, one.record));
    SKEP_CO_TRY(co_await context.control.write(one));
  }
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
