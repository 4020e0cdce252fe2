// The warnings about a valid spec. Each warning says what will happen and which setting changes it.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/service_warnings.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/model/spec_parts.hpp"
#include "core/rules/docker_paths.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/log_drivers.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"

namespace skep::model {
namespace {

bool stops_all_at_once(const ServiceSpec& spec) {
  if (is_job(spec.mode)) return false;  // a job has no rolling update
  const auto* replicated = std::get_if<Replicated>(&spec.mode);
  const uint64_t replicas =
      // A global service may have any number of tasks.
      replicated ? replicated->replicas : UINT64_MAX;
  const UpdateConfig update = spec.update.value_or(UpdateConfig());
  return update.order == UpdateOrder::stop_first && replicas > 0 &&
         (update.parallelism == 0 || update.parallelism >= replicas);
}

// The log option that asks containers to wait for their log server, as NAME=VALUE; "" if there is
// none.
std::string waits_for_log_server(const LogDriver& driver) {
  if (!log_settings(driver).value_or(LogSettings()).server) return {};
  for (const auto& [name, value] : driver.options) {
    const bool is_async = name == "fluentd-async" || name == "fluentd-async-connect";
    const bool is_off = value.find_first_of("fF0") == 0;
    if ((is_async && is_off) || (name == "mode" && value == "blocking")) return name + "=" + value;
  }
  return {};
}

}  // namespace

std::vector<std::string> service_warnings(const ServiceSpec& spec, const IsLocal& is_local) {
  std::vector<std::string> warnings;
  const bool chose_drain = spec.labels.contains(std::string(kDrainTimeLabel));
  if (traefik_routes_to_tasks(spec.labels) && !chose_drain && stops_all_at_once(spec)) {
    warnings.emplace_back(
        "an update stops all tasks of this service before it starts new ones, so Traefik will fail "
        "its requests for about half a minute: use the update order start-first, or more replicas "
        "than are updated at once, or shorten the gap with the label skep.drain-time=0s");
  }
  if (spec.task.restart && spec.task.restart->max_attempts > kCountedAttemptsMax) {
    warnings.push_back(
        fmt::format("restarts are counted only up to {}, so this service never gives up: lower its "
                    "max attempts if it should",
                    kCountedAttemptsMax));
  }
  const auto starts_first = [](const std::optional<UpdateConfig>& config) {
    return config && config->order == UpdateOrder::start_first;
  };
  if ((starts_first(spec.update) || starts_first(spec.rollback)) &&
      must_stop_first(spec, is_local)) {
    warnings.emplace_back(
        "old tasks will stop before new ones start, despite the order start-first, because both "
        "would write to the same volume; if that is safe for this program (it isn't for a "
        "database), add the service label skep.volume-overlap=allow");
  }
  if (spec.endpoint && joins(spec.task, kHostNetwork)) {
    for (const PortConfig& port : spec.endpoint->ports) {
      if (port.published == 0 || port.published == port.target) continue;
      warnings.push_back(fmt::format(
          "on the host network no port is translated: the tasks answer on {}, not on {}",
          port.target, port.published));
    }
  }
  if (const std::string option = waits_for_log_server(log_driver_of(spec.task)); !option.empty()) {
    warnings.push_back("the log option " + option +
                       " has no effect: a container never waits for its log server; its lines wait "
                       "in its log files");
  }
  if (std::string text = docker_paths_warning(spec.task); !text.empty()) {
    warnings.push_back(std::move(text));
  }
  if (std::string text = router_warning(spec.task); !text.empty()) {
    warnings.push_back(std::move(text));
  }
  return warnings;
}

std::string router_warning(const TaskSpec& task) {
  if (!task.container.router || !user_networks_of(task).empty()) return {};
  return "the label skep.router has no effect until the container joins an overlay or a "
         "user-defined bridge";
}

}  // namespace skep::model
