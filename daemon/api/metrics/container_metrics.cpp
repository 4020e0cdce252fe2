// Containers under cAdvisor's names and labels, which dashboards for Swarm already query.
//
// Users' labels are left out: they may hold secrets, and they multiply the text.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include "core/model/stack.hpp"
#include "daemon/api/container_view.hpp"
#include "daemon/api/metrics/families.hpp"
#include "daemon/api/usage/container_usage.hpp"

namespace skep::api {
namespace {

MetricLabels cadvisor_labels(const agent::Container& container) {
  const auto stack = container.labels.find(model::kStackLabel);
  return MetricLabels()
      .with("id", "/docker/" + container.id)  // dashboards select containers by this prefix
      .with("name", container.name)
      .with("image", container.image)
      .with("container_label_com_docker_swarm_service_name", task_label(container, "service.name"))
      .with("container_label_com_docker_swarm_service_id", task_label(container, "service.id"))
      .with("container_label_com_docker_swarm_task_name", task_label(container, "task.name"))
      .with("container_label_com_docker_swarm_node_id", task_label(container, "node.id"))
      .with("container_label_com_docker_stack_namespace",
            stack == container.labels.end() ? "" : stack->second);
}

void add_usage_metrics(Exposition& out, const agent::Container& container,
                       const ContainerUsage& usage, model::WallTime now) {
  const MetricLabels labels = cadvisor_labels(container);
  const model::Resources limits = container.limits.value_or(model::Resources());
  out.add(labels,
          {{"container_cpu_usage_seconds_total", usage.cpu_ns / 1e9, "CPU time."},
           {"container_memory_usage_bytes", usage.memory_bytes, "Memory, with all page cache."},
           {"container_memory_working_set_bytes", usage.active_memory_bytes(),
            "Memory, without the inactive page cache."},
           {"container_memory_cache", usage.cache_bytes, "Bytes of page cache."},
           {"container_memory_rss", usage.anonymous_bytes, "Bytes of anonymous memory."},
           {"container_spec_memory_limit_bytes", limits.memory_bytes, "The limit, or 0."},
           {"container_oom_events_total", usage.oom_kills, "Processes killed for lack of memory."},
           {"container_start_time_seconds", container.started_at.unix_ns / 1e9, "When it started."},
           {"container_last_seen", now.unix_ns / 1e9, "The time of this scrape."}});
  for (const auto& [name, counters] : usage.networks) {
    out.add(labels.with("interface", name),
            {{"container_network_receive_bytes_total", counters.at("rx_bytes"), "Bytes received."},
             {"container_network_transmit_bytes_total", counters.at("tx_bytes"), "Bytes sent."}});
  }
  for (const ContainerUsage::Disk& disk : usage.disks) {
    out.add(labels.with("device",
                        fmt::format("/dev/block/{}:{}", disk.major_number, disk.minor_number)),
            {{"container_fs_reads_bytes_total", disk.read_bytes, "Bytes read from a disk."},
             {"container_fs_writes_bytes_total", disk.written_bytes, "Bytes written to a disk."}});
  }
}

}  // namespace

void add_container_metrics(Exposition& out, const ContainerRows& containers, model::WallTime now) {
  for (const std::shared_ptr<const agent::Container>& container : containers) {
    if (const auto usage = read_container_usage(*container, UsageDetail::metrics))
      add_usage_metrics(out, *container, *usage, now);
  }
}

}  // namespace skep::api
