// The name, value and help text of every metric.
//
// The manual's list of metrics is generated from this file. A "Labels:" comment holds for the
// metrics that follow it in its function. tests/nodes/monitoring/test_metrics.py compares the list with a
// real scrape.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/metrics/families.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <fstream>

#include "core/model/stack.hpp"
#include "core/status/services.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/usage/container_usage.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/features.hpp"

namespace skep::api {

// --- the cluster
//
// The metrics that only the leader reports. They come from the store, so a new leader continues
// with the same values. There are no series for single tasks.

namespace {

void add_member_metrics(Exposition& out, const model::Node& node) {
  const MetricLabels labels =
      MetricLabels().with("node", node.description.hostname).with("node_id", node.id.str());
  const model::Resources& resources = node.description.resources;
  // Labels: node, node_id
  out.add(labels, {{"skep_node_down", node.status.state == model::NodeState::down,
                    "1 if the node is down."},
                   {"skep_node_active", node.spec.availability == model::NodeAvailability::active,
                    "0 if the node is paused or drained, and 1 otherwise."},
                   {"skep_node_cpus", resources.nano_cpus / 1e9, "The node's processors."},
                   {"skep_node_memory_bytes", resources.memory_bytes, "The node's memory."}});
  if (!node.manager) return;
  out.add(labels,
          {{"skep_manager_reachable", node.manager->reachability == model::Reachability::reachable,
            "1 if the leader reaches this manager."}});
}

struct TaskFailures {
  size_t pending = 0;
  model::WallTime failure;  // when a task last failed
};

void add_service_metrics(Exposition& out, const store::View& store, const model::Service& service,
                         const model::TaskCounts& counts, const TaskFailures& errors) {
  const auto& [pending, failure] = errors;
  MetricLabels labels = MetricLabels().with("service", service.name);
  if (const auto spec = store.spec_of(service); spec->labels.contains(model::kStackLabel))
    labels = labels.with("stack", spec->labels.at(model::kStackLabel));
  const uint64_t not_done = counts.desired - std::min(counts.desired, counts.completed);
  // Labels: service, stack
  out.add(labels, {{"skep_service_tasks_running", counts.running,
                    "Tasks that run on nodes that aren't down."},
                   {"skep_service_tasks_pending", pending, "Tasks that the scheduler can't place."},
                   service.job ? Metric("skep_service_tasks_completed", counts.completed,
                                        "Completed tasks. Only jobs have this metric.")
                               : Metric("skep_service_tasks_desired", not_done,
                                        "Tasks that should run. Jobs lack this metric."),
                   {"skep_service_last_failure_timestamp_seconds", failure.unix_ns / 1e9,
                    "When a task last failed or was rejected, or 0."}});
  if (service.is_scheduled()) {
    const model::JobStatus& job = *service.job;
    out.add(labels, {{"skep_job_failed", !job.failure.empty(),
                      "1 if a scheduled job's last finished run failed."},
                     {"skep_job_last_run_timestamp_seconds", job.last_execution.unix_ns / 1e9,
                      "When its last run began, or 0."},
                     {"skep_job_next_run_timestamp_seconds", job.schedule->next.unix_ns / 1e9,
                      "When its next run is due."}});
  }
  if (!service.rollout || service.job) return;  // a failed job is "paused" for Docker's client
  // Labels: service, stack, state
  out.add(labels.with("state", model::update_state_name(*service.rollout)),
          {{"skep_service_update", 1,
            "1 for the state of the service's latest update, if it had one."}});
}

}  // namespace

void add_cluster_metrics(Exposition& out, const store::View& store) {
  store.each_node([&](const auto& node) { add_member_metrics(out, *node); });
  std::map<model::TaskState, size_t> tasks;
  std::map<model::ServiceId, TaskFailures> errors;
  store.each_task([&](const store::Row<model::Task>& task) {
    const model::TaskState state = task->status.state;
    ++tasks[state];
    if (task->wanted() && state <= model::TaskState::pending) ++errors[task->service].pending;
    if (state != model::TaskState::failed && state != model::TaskState::rejected) return;
    model::WallTime& failure = errors[task->service].failure;
    failure = std::max(failure, task->status.applied_at);
  });
  for (const auto& [id, counts] : status::count_tasks(store))
    add_service_metrics(out, store, *store.service(id), counts, errors[id]);
  for (const auto& [state, count] : tasks) {
    // Labels: state
    out.add(MetricLabels().with("state", model::task_state_name(state)),
            {{"skep_tasks", count, "Tasks by their last known state, with the history."}});
  }
  for (const DaemonFeature* feature : daemon_features()) {
    if (feature->add_metrics) feature->add_metrics(out, store);
  }
}

// --- containers
//
// Container metrics use cAdvisor's names and labels, which dashboards for Swarm already query.
//
// User-defined container labels are left out: they may hold secrets, and would bloat every series.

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
          {{"container_cpu_usage_seconds_total", usage.cpu_ns / 1e9,
            "CPU time that the container has used."},
           {"container_memory_usage_bytes", usage.memory_bytes, "Memory, with all page cache."},
           {"container_memory_working_set_bytes", usage.active_memory_bytes(),
            "Memory, without the inactive page cache."},
           {"container_memory_cache", usage.cache_bytes, "Bytes of page cache."},
           {"container_memory_rss", usage.anonymous_bytes, "Bytes of anonymous memory."},
           {"container_spec_memory_limit_bytes", limits.memory_bytes,
            "The memory limit, or 0 if there is none."},
           {"container_oom_events_total", usage.oom_kills, "Processes killed for lack of memory."},
           {"container_start_time_seconds", container.started_at.unix_ns / 1e9,
            "When the container started."},
           {"container_last_seen", now.unix_ns / 1e9, "The time of this scrape."}});
  for (const auto& [name, counters] : usage.networks) {
    // Labels: interface
    out.add(labels.with("interface", name),
            {{"container_network_receive_bytes_total", counters.at("rx_bytes"), "Bytes received."},
             {"container_network_transmit_bytes_total", counters.at("tx_bytes"), "Bytes sent."}});
  }
  for (const ContainerUsage::Disk& disk : usage.disks) {
    // Labels: device
    out.add(labels.with("device",
                        fmt::format("/dev/block/{}:{}", disk.major_number, disk.minor_number)),
            {{"container_fs_reads_bytes_total", disk.read_bytes, "Bytes read from a disk."},
             {"container_fs_writes_bytes_total", disk.written_bytes, "Bytes written to a disk."}});
  }
}

}  // namespace

void add_container_metrics(Exposition& out, const ContainerRows& containers, model::WallTime now) {
  for (const ContainerRow& container : containers) {
    if (const auto usage = read_container_usage(*container, UsageDetail::metrics))
      add_usage_metrics(out, *container, *usage, now);
  }
}

// --- the node
//
// The metrics that each node reports about its daemon, manager, drivers, networks and containers.

namespace {

void add_daemon_metrics(Exposition& out, const NodeReadings& node) {
  const model::NodeId id = node.membership.node;
  // Labels: version, node_id
  out.add(MetricLabels().with("version", node.version).with("node_id", id ? id.str() : ""),
          {{"skep_info", 1, "The version of skepd, and the node's id."}});
  int64_t size_pages = 0;
  int64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> size_pages >> resident_pages;
  // Labels: none
  out.add({},
          {{"process_cpu_seconds_total", 1.0 * std::clock() / CLOCKS_PER_SEC, "CPU time of skepd."},
           {"process_resident_memory_bytes", resident_pages * getpagesize(), "Memory of skepd."},
           {"skep_session_up", node.metrics.connected, "1 if the node is connected to the leader."},
           {"skep_network_drift", node.metrics.drift.open,
            "Unrepaired differences between the kernel's networks and what skep has set up."},
           {"skep_network_repairs_total", node.metrics.drift.repaired,
            "Differences in the kernel's networks that skep has repaired."}});
  out.add_histogram("skep_event_loop_lag_seconds", node.loop_lag,
                    "How late skepd ran a timer, sampled twice a second.");
  if (const auto& life = node.metrics.certificate) {
    out.add({}, {{"skep_certificate_start_timestamp_seconds", life->not_before.unix_ns / 1e9,
                  "When the node's certificate became valid."},
                 {"skep_certificate_expiry_timestamp_seconds", life->not_after.unix_ns / 1e9,
                  "When the node's certificate expires."}});
  }
  for (const auto& [name, disk] : node.disks) {
    // Labels: disk
    out.add(MetricLabels().with("disk", name),
            {{"skep_disk_used_bytes", disk.used_bytes, "Used space of the whole disk."},
             {"skep_disk_free_bytes", disk.free_bytes, "Free space of the disk."}});
  }
}

void add_manager_metrics(Exposition& out, const manager::ManagerMetrics& own) {
  out.add({},
          {{"skep_raft_is_leader", own.leads, "1 if this manager leads."},
           {"skep_raft_has_leader", own.has_leader, "1 if this manager knows a leader."},
           {"skep_raft_term", own.term, "The raft term, which grows with each election."},
           {"skep_raft_commit_index", own.commit_index, "The last entry known to be committed."},
           {"skep_raft_snapshot_index", own.snapshot_index, "The last entry in the snapshot."},
           {"skep_raft_voters", own.voters, "Managers that vote."},
           {"skep_scheduler_waiting_writes", own.writes_waiting, "Requests not yet planned."},
           {"skep_sessions", own.sessions, "Nodes that are connected to this manager."},
           {"skep_lease_renewals_total", own.leases_renewed, "Renewals of the nodes' leases."},
           {"skep_lease_expiries_total", own.leases_expired, "Leases that ran out."}});
  out.add_histogram("skep_scheduler_plan_seconds", own.planning,
                    "The time to plan a batch of writes.");
  out.add_histogram("skep_raft_commit_seconds", own.commits,
                    "The time from proposing a write until it is applied.");
}

void add_driver_metrics(Exposition& out, const NodeReadings::Driver& driver) {
  const drivers::DriverState& state = driver.state;
  const MetricLabels labels = MetricLabels().with("driver", state.name);
  // Labels: driver
  if (driver.needed)
    out.add(labels, {{"skep_driver_up", driver.is_up(), "1 if the driver is ready."}});
  out.add(labels, {{"skep_driver_restarts_total", state.run.restarts,
                    "Restarts of the driver's process."}});
  for (const auto& [name, calls] : driver.operations) {
    const MetricLabels operation = labels.with("operation", name);
    // Labels: driver, operation
    out.add(operation,
            {{"skep_driver_calls_total", calls.ended, "Calls to the driver that have ended."},
             {"skep_driver_call_seconds_total", calls.time.count() / 1e6,
              "The time that the ended calls took."},
             {"skep_driver_calls_in_flight", calls.in_flight, "Calls that haven't ended."}});
    for (const auto& [kind, count] : calls.errors) {
      // Labels: driver, operation, kind
      out.add(operation.with("kind", info(kind).name),
              {{"skep_driver_errors_total", count, "Calls that ended with an error."}});
    }
  }
}

void add_traffic_metrics(Exposition& out, const netcheck::Traffic& traffic) {
  for (const auto& [service, network, count] : traffic.connections) {
    // Labels: service, network
    out.add(MetricLabels().with("service", service).with("network", network),
            {{"skep_service_connections", count, "Open TCP connections that this node balances."}});
  }
  for (const auto& [name, table] : traffic.tables) {
    const MetricLabels labels = MetricLabels().with("table", name);
    // Labels: table
    out.add(labels, {{"skep_flows", table.used, "Entries in a table of the balancer."}});
    if (table.capacity)
      out.add(labels, {{"skep_flows_capacity", *table.capacity,
                        "Entries that fit into the balancer's table."}});
    // This metric isn't a Prometheus counter, because it is the driver's estimate and can go down.
    // Prometheus's rate() would mistake a decrease for a restart.
    if (table.evicted)
      out.add(labels,
              {{"skep_flows_evicted_total", *table.evicted, "Entries dropped for lack of room."}});
  }
}

void add_health_metrics(Exposition& out, const ContainerRows& containers) {
  struct Sums {
    size_t running = 0;
    size_t failing = 0;
    model::WallTime oom;
  };
  std::map<std::string, Sums> services;
  for (const ContainerRow& container : containers) {
    Sums& sums = services[task_label(*container, "service.name")];
    if (container->oom_killed) sums.oom = std::max(sums.oom, container->finished_at);
    if (container->state != agent::ContainerState::running) continue;
    ++sums.running;
    sums.failing += container->health && container->health->failures > 0;
  }
  for (const auto& [name, sums] : services) {
    // Labels: service
    out.add(MetricLabels().with("service", name),
            {{"skep_containers_running", sums.running, "Running containers on this node."},
             {"skep_containers_failing_checks", sums.failing,
              "Running containers whose last health check failed."},
             {"skep_containers_last_oom_timestamp_seconds", sums.oom.unix_ns / 1e9,
              "When a container last ended for lack of memory, or 0."}});
  }
}

}  // namespace

void add_node_metrics(Exposition& out, const NodeReadings& node) {
  add_daemon_metrics(out, node);
  if (node.metrics.manager) add_manager_metrics(out, *node.metrics.manager);
  for (const NodeReadings::Driver& driver : node.drivers) add_driver_metrics(out, driver);
  add_traffic_metrics(out, node.traffic);
  add_health_metrics(out, node.containers);
}

}  // namespace skep::api
