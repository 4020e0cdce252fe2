// The read-only endpoints for this node's containers: list, inspect, logs and wait. The endpoints
// that change containers are in standalone_containers.cpp.
//
// The `wait` endpoint sends its response header at once, because clients block until it arrives.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "core/model/stack.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/logs/log_format.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/api/views/hidden_values.hpp"

namespace skep::api {
namespace {

bool same_image(const agent::Container& container, const std::string& wanted) {
  const std::string& image = container.image;
  return image == wanted || container.image_id == wanted ||
         container.image_id.starts_with("sha256:" + wanted) ||
         image.substr(0, image.find('@')) == wanted ||
         (image.starts_with(wanted + ":") && wanted.find(':') == std::string::npos);
}

// Whether `port`, such as "80/tcp", is within `range`, such as "80", "80/udp" or "80-90/tcp".
bool in_port_range(const std::string& port, const std::string& range) {
  const auto protocol = [](const std::string& text) {
    return text.find('/') == text.npos ? std::string("tcp") : text.substr(text.find('/') + 1);
  };
  const auto number = [](const std::string& text) {
    return std::strtoul(text.c_str(), nullptr, 10);
  };
  const std::string last = range.substr(range.find('-') + 1);  // the whole range, if it has no dash
  return protocol(port) == protocol(range) && number(range) <= number(port) &&
         number(port) <= number(last);
}

// Whether the container passes `filters`. `named` is the filter `name`, compiled by the caller.
bool listed(const Filters& filters, const std::function<bool(std::string_view)>& named,
            const agent::Container& container) {
  const auto is_named = [&](const std::string& name) {
    return !name.empty() && (named("/" + name) || named(name));
  };
  const auto is_ancestor = [&](const std::string& wanted) { return same_image(container, wanted); };
  const auto exited_with = [&](const std::string& wanted) {
    return container.state == agent::ContainerState::exited &&
           std::to_string(container.exit_code) == wanted;
  };
  const auto is_on = [&](const std::string& wanted) {
    return std::ranges::any_of(container.networks, [&](const agent::ContainerNetwork& network) {
      return network.name == wanted || network.network_id == wanted;
    });
  };
  const auto mounts = [&](const std::string& wanted) {
    return std::ranges::any_of(container.mounts, [&](const agent::ContainerMount& mount) {
      return mount.name == wanted || mount.target == wanted;
    });
  };
  const auto publishes = [&](const std::string& wanted) {
    return std::ranges::any_of(container.host_ports, [&](const model::PortConfig& port) {
      return in_port_range(model::port_text(port.on_node()), wanted);
    });
  };
  const auto exposes = [&](const std::string& wanted) {
    return std::ranges::any_of(container.exposed_ports, [&](const std::string& port) {
      return in_port_range(port, wanted);
    });
  };
  return filters.allows_prefix("id", container.id) &&
         // A name matches with or without the leading slash that Docker shows.
         (is_named(container.name) ||
          is_named(model::label_value(container.labels, model::kContainerNameLabel))) &&
         filters.allows_label("label", container.labels) &&
         filters.allows_equal("status", container_state(container)) &&
         filters.allows_equal("health", container_health(container)) &&
         filters.allows("ancestor", is_ancestor) && filters.allows("exited", exited_with) &&
         filters.allows("network", is_on) && filters.allows("volume", mounts) &&
         filters.allows("publish", publishes) && filters.allows("expose", exposes);
}

// Applies the filters before=X and since=X: keeps containers created before or after container X.
Status keep_by_age(const Context& context, const Filters& filters, ContainerRows& rows) {
  for (const std::string& reference : filters.values("before")) {
    SKEP_TRY_ASSIGN(const ContainerRow other, context.containers.find(reference));
    std::erase_if(rows,
                  [&](const ContainerRow& row) { return row->created_at >= other->created_at; });
  }
  for (const std::string& reference : filters.values("since")) {
    SKEP_TRY_ASSIGN(const ContainerRow other, context.containers.find(reference));
    std::erase_if(rows,
                  [&](const ContainerRow& row) { return row->created_at <= other->created_at; });
  }
  return {};
}

// The container without what may hold passwords, if the user may not see those.
ContainerRow shown_to(const HiddenValues& hidden, const ContainerRow& container) {
  if (!hidden.hides_any()) return container;
  auto shown = std::make_shared<agent::Container>(*container);
  hidden.hide(*shown);
  return shown;
}

Result<List> select_containers(ContainerRows rows, const Filters& filters, const Request& request,
                               HiddenValues hidden, model::WallTime now) {
  SKEP_TRY_ASSIGN(const std::optional<bool> is_task, filters.truth("is-task"));
  SKEP_TRY_ASSIGN(const std::optional<int64_t> asked, request.query_number("limit"));
  const size_t limit = asked && *asked > 0 ? static_cast<size_t>(*asked) : 0;  // 0: none
  const bool all =
      request.query_flag("all") || filters.has("status") || filters.has("exited") || limit > 0;
  SKEP_TRY_ASSIGN(const Filters::Matcher named, filters.pattern("name"));
  std::erase_if(rows, [&](const ContainerRow& row) {
    const std::string_view state = container_state(*row);
    return (!all && state != "running" && state != "paused" && state != "restarting") ||
           (is_task && *is_task == task_label(*row, "task.id").empty()) ||
           !listed(filters, named, *row);
  });
  std::stable_sort(rows.begin(), rows.end(), [](const ContainerRow& a, const ContainerRow& b) {
    return a->created_at > b->created_at;
  });
  if (limit > 0 && rows.size() > limit) rows.resize(limit);
  return list_of(std::move(rows),
                 [now, hidden = std::move(hidden)](const ContainerRow& row) mutable {
                   return hidden.in_container_json(summary_to_json(*shown_to(hidden, row), now));
                 });
}

Answer list_containers(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const Filters filters,
                     Filters::parse(request, {"ancestor", "before", "exited", "expose", "health",
                                              "id", "is-task", "isolation", "label", "name",
                                              "network", "publish", "since", "status", "volume"}));
  LargeRead read = co_await LargeRead::begin(context);
  ContainerRows rows = context.containers.list();
  SKEP_CO_TRY(keep_by_age(context, filters, rows));
  const model::WallTime now = context.options.now();
  const auto select = [&] {
    return select_containers(std::move(rows), filters, request,
                             HiddenValues(read.store().value_or(nullptr), request), now);
  };
  co_return co_await read.send(exchange, select);
}

Answer inspect_container(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const ContainerRow container,
                     context.containers.find(request.parameter("id")));
  HiddenValues hidden(context.control.store(), request);
  const ContainerRow shown = shown_to(hidden, container);
  if (!request.from_read_only_socket || model::is_system_name(container->name))
    co_return Response::json(hidden.in_container_json(container_to_json(*shown)));
  agent::Container with_environment = *shown;  // nginx-proxy routes by VIRTUAL_HOST
  with_environment.env = container->env;
  with_environment.spec.env = container->spec.env;
  co_return Response::json(hidden.in_container_json(container_to_json(with_environment)));
}

// Streams the container's log to the client. The reference parameters stay valid because the
// calling handler waits for this coroutine.
asio::awaitable<void> send_logs(Context& context, const std::string& id,
                                const agent::LogQuery& query, LogFormat format,
                                Exchange& exchange) {
  const auto sink = [&exchange, format](std::span<agent::LogLine> lines) -> asio::awaitable<bool> {
    std::string bytes;
    const bool has_prefix = format.with_time || format.with_details;
    for (const agent::LogLine& line : lines)
      format.append(
          bytes, line.is_stderr,
          has_prefix && line.begins ? format.prefix(line.time, log_details(line.attrs)) : "",
          line.text);
    return exchange.write(std::move(bytes));
  };
  const Status read = co_await context.containers.logs(id, query, sink);
  if (!read) co_await exchange.write(format.failure(read.error().message));
}

Answer logs(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const ContainerRow container,
                     context.containers.find(request.parameter("id")));
  SKEP_CO_TRY_ASSIGN(const agent::LogQuery query, parse_log_query(request, context.options.now()));
  SKEP_CO_TRY(model::may_manage(request.principal, container->name));
  SKEP_CO_TRY(check_keeps_logs(*container));
  const LogFormat format(request, container->spec);
  if (!co_await exchange.begin_stream(200, format.content_type())) co_return Response::sent();
  co_await exchange.until_gone(send_logs(context, container->id, query, format, exchange));
  co_return Response::sent();
}

asio::awaitable<void> send_exit(Context& context, const std::string& id,
                                agent::WaitCondition condition, Exchange& exchange) {
  const Result<int64_t> code = co_await context.containers.wait(id, condition);
  nlohmann::ordered_json json;
  json["StatusCode"] = code ? *code : -1;
  json["Error"] = nullptr;
  if (!code) json["Error"] = {{"Message", code.error().message}};
  co_await exchange.write(json_line(json));
}

Answer wait(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const ContainerRow container,
                     context.containers.find(request.parameter("id")));
  const std::string_view text = request.query_value("condition");
  agent::WaitCondition condition = agent::WaitCondition::not_running;
  if (text == "next-exit") {
    condition = agent::WaitCondition::next_exit;
  } else if (text == "removed") {
    condition = agent::WaitCondition::removed;
  } else if (!text.empty() && text != "not-running") {
    co_return fail(ErrorKind::invalid, "query condition: unknown value '" + std::string(text) +
                                           "', expected not-running, next-exit or removed");
  }
  if (!co_await exchange.begin_stream(200, "application/json")) co_return Response::sent();
  co_await exchange.until_gone(send_exit(context, container->id, condition, exchange));
  co_return Response::sent();
}

}  // namespace

const Routes kContainerRoutes = {
    {"GET", "/containers/json", &list_containers, Role::read},
    {"GET", "/containers/{id}/json", &inspect_container, kStackReadOnNode},
    {"GET", "/containers/{id}/logs", &logs, kStackReadOnNode},
    {"POST", "/containers/{id}/wait", &wait, kStackReadOnNode},
};

}  // namespace skep::api
