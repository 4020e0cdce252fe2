// What each node says about itself: the daemon, its manager, its drivers, networks and containers.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <fstream>

#include "daemon/api/container_view.hpp"
#include "daemon/api/metrics/families.hpp"

namespace skep::api {
namespace {

void add_daemon_metrics(Exposition& out, const NodeReadings& node) {
  const model::NodeId id = node.membership.node;
  out.add(MetricLabels().with("version", node.version).with("node_id", id ? id.str() : ""),
          {{"skep_info", 1, "The version of skepd, and the node's id."}});
  int64_t size_pages = 0;
  int64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> size_pages >> resident_pages;
  out.add(
      {},
      {{"process_cpu_seconds_total", 1.0 * std::clock() / CLOCKS_PER_SEC, "CPU time of skepd."},
       {"process_resident_memory_bytes", resident_pages * getpagesize(), "Memory of skepd."},
       {"skep_session_up", node.figures.connected, "1 if the node is connected to the leader."},
       {"skep_network_drift", node.figures.drift.open, "Unrepaired differences in its networks."},
       {"skep_network_repairs_total", node.figures.drift.repaired, "Repaired differences."}});
  out.add_histogram("skep_event_loop_lag_seconds", node.loop_lag, "How late a timer ran.");
  if (const auto& life = node.figures.certificate) {
    out.add({}, {{"skep_certificate_start_timestamp_seconds", life->not_before.unix_ns / 1e9,
                  "When the node's certificate became valid."},
                 {"skep_certificate_expiry_timestamp_seconds", life->not_after.unix_ns / 1e9,
                  "When the node's certificate expires."}});
  }
  for (const auto& [name, disk] : node.disks) {
    out.add(MetricLabels().with("disk", name),
            {{"skep_disk_used_bytes", disk.used_bytes, "Used space of the whole disk."},
             {"skep_disk_free_bytes", disk.free_bytes, "Free space of the disk."}});
  }
}

void add_manager_metrics(Exposition& out, const manager::ManagerFigures& own) {
  out.add({},
          {{"skep_raft_is_leader", own.leads, "1 if this manager leads."},
           {"skep_raft_has_leader", own.has_leader, "1 if this manager knows a leader."},
           {"skep_raft_term", own.term, "Grows with each election."},
           {"skep_raft_commit_index", own.commit_index, "The last entry known to be committed."},
           {"skep_raft_snapshot_index", own.snapshot_index, "The last entry in the snapshot."},
           {"skep_raft_voters", own.voters, "Managers that vote."},
           {"skep_scheduler_waiting_writes", own.writes_waiting, "Requests not yet planned."},
           {"skep_sessions", own.sessions, "Nodes that are connected to this manager."},
           {"skep_lease_renewals_total", own.leases_renewed, "Renewals of the nodes' leases."},
           {"skep_lease_expiries_total", own.leases_expired, "Leases that ran out."}});
  out.add_histogram("skep_scheduler_plan_seconds", own.planning, "Planning of a batch of writes.");
  out.add_histogram("skep_raft_commit_seconds", own.commits, "From a proposal until it applies.");
}

void add_driver_metrics(Exposition& out, const NodeReadings::Driver& driver) {
  const drivers::DriverState& state = driver.state;
  const MetricLabels labels = MetricLabels().with("driver", state.name);
  if (driver.needed)
    out.add(labels, {{"skep_driver_up", driver.is_up(), "1 if the driver is ready."}});
  out.add(labels, {{"skep_driver_restarts_total", state.run.restarts, "Restarts of its process."}});
  for (const auto& [name, calls] : driver.operations) {
    const MetricLabels operation = labels.with("operation", name);
    out.add(
        operation,
        {{"skep_driver_calls_total", calls.ended, "Calls that have ended."},
         {"skep_driver_call_seconds_total", calls.time.count() / 1e6, "The time that they took."},
         {"skep_driver_calls_in_flight", calls.in_flight, "Calls that haven't ended."}});
    for (const auto& [kind, count] : calls.errors) {
      out.add(operation.with("kind", info(kind).name),
              {{"skep_driver_errors_total", count, "Calls that ended with an error."}});
    }
  }
}

void add_traffic_metrics(Exposition& out, const netcheck::Traffic& traffic) {
  for (const auto& [service, network, count] : traffic.connections) {
    out.add(MetricLabels().with("service", service).with("network", network),
            {{"skep_service_connections", count, "Open TCP connections that this node balances."}});
  }
  for (const auto& [name, table] : traffic.tables) {
    const MetricLabels labels = MetricLabels().with("table", name);
    out.add(labels, {{"skep_flows", table.used, "Entries in a table of the balancer."}});
    if (table.capacity)
      out.add(labels, {{"skep_flows_capacity", *table.capacity, "Room for entries."}});
    // Not a counter: a driver's estimate can go down, which rate() would take for a restart.
    if (table.evicted)
      out.add(labels,
              {{"skep_flows_evicted", *table.evicted, "Entries dropped for lack of room."}});
  }
}

void add_health_metrics(Exposition& out, const ContainerRows& containers) {
  struct Sums {
    size_t running = 0;
    size_t failing = 0;
    model::WallTime oom;
  };
  std::map<std::string, Sums> services;
  for (const std::shared_ptr<const agent::Container>& container : containers) {
    Sums& sums = services[task_label(*container, "service.name")];
    if (container->oom_killed) sums.oom = std::max(sums.oom, container->finished_at);
    if (container->state != agent::ContainerState::running) continue;
    ++sums.running;
    sums.failing += container->health && container->health->failures > 0;
  }
  for (const auto& [name, sums] : services) {
    out.add(
        MetricLabels().with("service", name),
        {{"skep_containers_running", sums.running, "Running containers on this node."},
         {"skep_containers_failing_checks", sums.failing, "Those whose last health check failed."},
         {"skep_containers_last_oom_timestamp_seconds", sums.oom.unix_ns / 1e9,
          "When one last ended for lack of memory, or 0."}});
  }
}

}  // namespace

void add_node_metrics(Exposition& out, const NodeReadings& node) {
  add_daemon_metrics(out, node);
  if (node.figures.manager) add_manager_metrics(out, *node.figures.manager);
  for (const NodeReadings::Driver& driver : node.drivers) add_driver_metrics(out, driver);
  add_traffic_metrics(out, node.traffic);
  add_health_metrics(out, node.containers);
}

}  // namespace skep::api
