// The field tables: for each struct of the model, which member maps to which protobuf field.
//
// To add a field, add it to the struct, to the .proto file and to the table here. Encoding,
// decoding and memory accounting are derived from the table (fields.hpp). A new field of a
// service's spec must use SKEP_NEW_FIELD: with SKEP_FIELD, an older node would silently drop it.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/address_tables.hpp"
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/enums.hpp"
#include "core/model/codec/fields.hpp"
#include "core/model/codec/file.pb.h"
#include "core/model/codec/https_tables.hpp"
#include "core/model/codec/network.pb.h"
#include "core/model/codec/notify_tables.hpp"
#include "core/model/codec/plugin_tables.hpp"
#include "core/model/codec/release_tables.hpp"
#include "core/model/codec/required_level.hpp"
#include "core/model/codec/stack.pb.h"
#include "core/model/codec/volume.pb.h"
#include "core/model/codec/volume_tables.hpp"
#include "core/rules/validate.hpp"

namespace skep::codec {

// --- shared

void fields(auto& visit, Is<model::Meta> auto& value) {
  SKEP_FIELD(version);
  SKEP_FIELD(same_spec_since);
  SKEP_FIELD_AS(created_at, created_at_unix_ns);
  SKEP_FIELD_AS(updated_at, updated_at_unix_ns);
}

void fields(auto& visit, Is<model::ScheduleState> auto& value) {
  SKEP_FIELD_AS(next, next_unix_ns);
  SKEP_FIELD_AS(handled, handled_unix_ns);
  SKEP_FIELD_AS(skipped, skipped_unix_ns);
  SKEP_FIELD_AS(discarded, discarded_unix_ns);
}

void fields(auto& visit, Is<model::GenericResource> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(count);
  SKEP_FIELD(name);
}

void fields(auto& visit, Is<model::Resources> auto& value) {
  SKEP_FIELD(nano_cpus);
  SKEP_FIELD(memory_bytes);
  SKEP_FIELD(pids);
  SKEP_FIELD(generic);
}

void fields(auto& visit, Is<model::Issuer> auto& value) {
  SKEP_FIELD(subject_der);
  SKEP_FIELD(public_key_der);
}

void fields(auto& visit, Is<model::Platform> auto& value) {
  SKEP_FIELD(architecture);
  SKEP_FIELD(os);
}

void fields(auto& visit, Is<model::Cidr> auto& value) {
  SKEP_FIELD(address);
  SKEP_FIELD(prefix);
}

template <>
Status check(const model::Cidr& value) {
  if (value.prefix > 32) return fail(ErrorKind::invalid, "prefix: more than 32 bits");
  return {};
}

void fields(auto& visit, Is<model::NetworkAddress> auto& value) {
  SKEP_FIELD(network);
  SKEP_FIELD(address);
}

void fields(auto& visit, Is<model::Port> auto& value) {
  SKEP_FIELD(number);
  SKEP_FIELD(protocol);
}

void fields(auto& visit, Is<model::PortConfig> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(target);
  SKEP_FIELD(mode);
  SKEP_FIELD(address);  // in a service, its label determines the feature level
  SKEP_FIELD(relay_for);
  SKEP_FIELD(relay_key);
  model::Port published{value.published, value.protocol};
  visit(published, SKEP_WIRE(published));
  if constexpr (kReads<decltype(visit)>) {
    value.published = published.number;
    value.protocol = published.protocol;
  }
}

// --- cluster

void fields(auto& visit, Is<model::ClusterSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(labels);
  SKEP_FIELD(task_history_limit);
  SKEP_FIELD_AS(heartbeat_period, heartbeat_period_ns);
  SKEP_FIELD_AS(node_cert_expiry, node_cert_expiry_ns);
  SKEP_FIELD(snapshot_interval);
  SKEP_FIELD(log_entries_for_slow_followers);
  SKEP_FIELD(default_log_driver);
  SKEP_FIELD(force_rotate);
  SKEP_FIELD(auto_lock_managers);
  SKEP_FIELD(default_log_options);
  SKEP_FIELD(encrypt_networks);
  SKEP_FIELD(network_key_generation);
  SKEP_FIELD(hold_feature_level);
  SKEP_FIELD(metrics_port);
  SKEP_FIELD(checks_images);
}

void fields(auto& visit, Is<model::RootRotation> auto& value) {
  SKEP_FIELD(certificate_pem);
  SKEP_FIELD(key_pem);
  SKEP_FIELD(cross_signed_pem);
  SKEP_FIELD(issuer);
  SKEP_FIELD(worker_token);
  SKEP_FIELD(manager_token);
}

void fields(auto& visit, Is<model::RemovedNode> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD_AS(until, until_unix_ns);
}

void fields(auto& visit, Is<model::User> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(role);
  SKEP_FIELD(certificate_digest);
  SKEP_FIELD_AS(created_at, created_at_unix_ns);
  SKEP_FIELD_AS(scope.stacks, stacks);
  SKEP_FIELD_AS(scope.grants, grants);
  SKEP_FIELD(address);
}

void fields(auto& visit, Is<model::Cluster> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(spec);
  SKEP_FIELD(ca_certificate_pem);
  SKEP_FIELD(ca_key_pem);
  SKEP_FIELD(worker_token);
  SKEP_FIELD(manager_token);
  SKEP_FIELD(address_pools);
  SKEP_FIELD(subnet_size);
  SKEP_FIELD(last_raft_id);
  SKEP_FIELD(data_path_port);
  SKEP_FIELD(last_subnet);
  SKEP_FIELD(last_vxlan_id);
  SKEP_FIELD(last_published_port);
  SKEP_FIELD(root_rotation);
  SKEP_FIELD(unlock_key);
  SKEP_FIELD(users);
  SKEP_FIELD(user_root_pem);
  SKEP_FIELD(user_root_key_pem);
  SKEP_FIELD(https);
  SKEP_FIELD(https_keys);
  SKEP_FIELD(https_credentials);
  SKEP_FIELD(failing_sites);
  SKEP_FIELD(failing_services);
  SKEP_FIELD(image_check);
  SKEP_FIELD(addresses);
  SKEP_FIELD(backups);
  SKEP_FIELD(notifications);
  SKEP_FIELD(plugins);
  SKEP_FIELD(images);
  SKEP_FIELD(feature_level);
}

template <>
Status check(const model::Cluster& value) {
  if (value.feature_level <= model::kNewestFeatureLevel) return {};
  const auto text = [](auto level) { return std::to_string(static_cast<uint32_t>(level)); };
  return fail(ErrorKind::unimplemented, "the cluster's feature level is " +
                                            text(value.feature_level) + ", this skep reads up to " +
                                            text(model::kNewestFeatureLevel));
}

// --- node

void fields(auto& visit, Is<model::NodeSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(labels);
  SKEP_FIELD(role);
  SKEP_FIELD(availability);
  SKEP_FIELD(ssh_target);
}

void fields(auto& visit, Is<model::EnginePlugin> auto& value) {
  SKEP_FIELD(type);
  SKEP_FIELD(name);
}

void fields(auto& visit, Is<model::ClusterDriver> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(id);
  SKEP_FIELD(storage_node);
  SKEP_FIELD(single_node);
  SKEP_FIELD(fence);
  SKEP_FIELD(managers_only);
  SKEP_FIELD(attaches);
  SKEP_FIELD(is_waiting);
  SKEP_FIELD(topology);
}

void fields(auto& visit, Is<model::RemovedVolume> auto& value) {
  SKEP_FIELD(name);
  visit(OrNone{value.id}, SKEP_WIRE(id));
}

void fields(auto& visit, Is<model::NodeDescription> auto& value) {
  SKEP_FIELD(hostname);
  SKEP_FIELD(platform);
  SKEP_FIELD(resources);
  SKEP_FIELD(engine_version);
  SKEP_FIELD(engine_labels);
  SKEP_FIELD(plugins);
  SKEP_FIELD(error);
  SKEP_FIELD(takes_no_tasks);
  SKEP_FIELD(low_on_disk);
  SKEP_FIELD(feature_level);
  SKEP_FIELD(routes);
  SKEP_FIELD(ports_in_use);
  SKEP_FIELD(standalone_ports);
  SKEP_FIELD(standalone_volumes);
  SKEP_FIELD(shutting_down);
  SKEP_FIELD(boot_id);
  SKEP_FIELD(disk_is_dead);
  SKEP_FIELD(presence_token);
  SKEP_FIELD(data_path);
  SKEP_FIELD(clear_tunnel);
  SKEP_FIELD(encrypted_tunnel);
  SKEP_FIELD(cluster_drivers);
  SKEP_FIELD(shared_drivers);
  SKEP_FIELD(drivers);
  SKEP_FIELD(plugin_outcomes);
  SKEP_FIELD(start_error);
  SKEP_FIELD(has_frozen_rules);
  SKEP_FIELD(removed_volumes);
  SKEP_FIELD(public_key);
}

void fields(auto& visit, Is<model::NodeStatus> auto& value) {
  SKEP_FIELD(state);
  SKEP_FIELD(message);
  SKEP_FIELD(address);
  SKEP_FIELD_AS(away_until, away_until_unix_ns);
  SKEP_FIELD_AS(down_since, down_since_unix_ns);
  SKEP_FIELD(may_be_rebooting);
  SKEP_FIELD(locked);
}

void fields(auto& visit, Is<model::ManagerStatus> auto& value) {
  SKEP_FIELD(raft_id);
  SKEP_FIELD(address);
  SKEP_FIELD(reachability);
}

void fields(auto& visit, Is<model::NodeTrust> auto& value) {
  SKEP_FIELD(roots_pem);
  SKEP_FIELD(key_digest);
  SKEP_FIELD(issuer);
}

void fields(auto& visit, Is<model::OverlayEndpoint> auto& value) {
  SKEP_FIELD(container);
  SKEP_FIELD(network);
  SKEP_FIELD(names);
  SKEP_FIELD(asked);
  visit(OrNone{value.id}, SKEP_WIRE(id));
  SKEP_FIELD(address);
}

void fields(auto& visit, Is<model::Node> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(spec);
  SKEP_FIELD(description);
  SKEP_FIELD(status);
  SKEP_FIELD(role);
  SKEP_FIELD(manager);
  SKEP_FIELD_AS(certificate_expires_at, certificate_expires_at_unix_ns);
  SKEP_FIELD(trust);
  SKEP_FIELD(issued_key_digest);
  SKEP_FIELD(overlay_endpoints);
  SKEP_FIELD(data_path);
  SKEP_FIELD(public_key);
  SKEP_FIELD(inner_address);
  SKEP_FIELD(is_handing_over);
}

// --- service

void fields(auto& visit, Is<model::Ulimit> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(soft);
  SKEP_FIELD(hard);
}

void fields(auto& visit, Is<model::DnsConfig> auto& value) {
  SKEP_FIELD(nameservers);
  SKEP_FIELD(search);
  SKEP_FIELD(options);
}

void fields(auto& visit, Is<model::VolumeDriverConfig> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(options);
}

void fields(auto& visit, Is<model::VolumeOptions> auto& value) {
  SKEP_FIELD(no_copy);
  SKEP_FIELD(subpath);
  SKEP_FIELD(labels);
  SKEP_FIELD(driver);
}

void fields(auto& visit, Is<model::BindOptions> auto& value) {
  SKEP_FIELD(propagation);
  SKEP_FIELD(non_recursive);
  SKEP_FIELD(create_mountpoint);
  SKEP_FIELD(read_only_non_recursive);
  SKEP_FIELD(read_only_force_recursive);
}

void fields(auto& visit, Is<model::TmpfsOptions> auto& value) {
  SKEP_FIELD(size_bytes);
  SKEP_FIELD(options);
  SKEP_FIELD(mode);
}

void fields(auto& visit, Is<model::Mount> auto& value) {
  SKEP_FIELD(type);
  SKEP_FIELD(source);
  SKEP_FIELD(target);
  SKEP_FIELD(read_only);
  SKEP_FIELD(consistency);
  SKEP_FIELD(bind);
  SKEP_FIELD(volume);
  SKEP_FIELD(tmpfs);
}

void fields(auto& visit, Is<model::SelinuxContext> auto& value) {
  SKEP_FIELD(disable);
  SKEP_FIELD(user);
  SKEP_FIELD(role);
  SKEP_FIELD(type);
  SKEP_FIELD(level);
}

void fields(auto& visit, Is<model::Privileges> auto& value) {
  SKEP_FIELD(seccomp);
  SKEP_FIELD(seccomp_profile);
  SKEP_FIELD(apparmor);
  SKEP_FIELD(no_new_privileges);
  SKEP_FIELD(selinux);
}

void fields(auto& visit, Is<model::FileReference> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(name);
  SKEP_FIELD(target);
  SKEP_FIELD(uid);
  SKEP_FIELD(gid);
  SKEP_FIELD(mode);
}

void fields(auto& visit, Is<model::HealthCheck> auto& value) {
  SKEP_FIELD(test);
  SKEP_FIELD_AS(interval, interval_ns);
  SKEP_FIELD_AS(timeout, timeout_ns);
  SKEP_FIELD_AS(start_period, start_period_ns);
  SKEP_FIELD_AS(start_interval, start_interval_ns);
  SKEP_FIELD(retries);
}

void fields(auto& visit, Is<model::Device> auto& value) {
  SKEP_FIELD(source);
  SKEP_FIELD(target);
  SKEP_FIELD(permissions);
}

void fields(auto& visit, Is<model::ContainerSpec> auto& value) {
  SKEP_FIELD(image);
  SKEP_FIELD(command);
  SKEP_FIELD(args);
  SKEP_FIELD(env);
  SKEP_FIELD(working_dir);
  SKEP_FIELD(user);
  SKEP_FIELD(groups);
  SKEP_FIELD(hostname);
  SKEP_FIELD(labels);
  SKEP_FIELD(tty);
  SKEP_FIELD(stdin_open);
  SKEP_FIELD(read_only);
  SKEP_FIELD(init);
  SKEP_FIELD(stop_signal);
  SKEP_FIELD_AS(stop_grace_period, stop_grace_period_ns);
  SKEP_FIELD(hosts);
  SKEP_FIELD(dns);
  SKEP_FIELD(sysctls);
  SKEP_FIELD(capability_add);
  SKEP_FIELD(capability_drop);
  SKEP_FIELD(ulimits);
  SKEP_FIELD(isolation);
  SKEP_FIELD(oom_score_adj);
  SKEP_FIELD(mounts);
  SKEP_FIELD(privileges);
  SKEP_FIELD(health_check);
  SKEP_FIELD(configs);
  SKEP_FIELD(secrets);
  SKEP_FIELD(swap_bytes);
  SKEP_FIELD(swappiness);
  SKEP_FIELD(devices);
  SKEP_FIELD(privileged);
  SKEP_FIELD(host_pid);
  SKEP_FIELD(cpu_shares);
  SKEP_FIELD(cpuset_cpus);
  SKEP_FIELD(memory_reservation_bytes);
  SKEP_FIELD(router);
}

void fields(auto& visit, Is<model::RestartPolicy> auto& value) {
  SKEP_FIELD(condition);
  SKEP_FIELD_AS(delay, delay_ns);
  SKEP_FIELD(max_attempts);
  SKEP_FIELD_AS(window, window_ns);
}

void fields(auto& visit, Is<model::Placement> auto& value) {
  SKEP_FIELD(constraints);
  SKEP_FIELD(spread_over);
  SKEP_FIELD(max_replicas_per_node);
  SKEP_FIELD(platforms);
}

void fields(auto& visit, Is<model::LogDriver> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(options);
}

void fields(auto& visit, Is<model::NetworkAttachment> auto& value) {
  SKEP_FIELD(target);
  SKEP_FIELD(aliases);
  SKEP_FIELD(options);
  SKEP_FIELD(internal);
  SKEP_FIELD(address);
}

void fields(auto& visit, Is<model::TaskSpec> auto& value) {
  SKEP_FIELD(container);
  SKEP_FIELD(limits);
  SKEP_FIELD(reservations);
  SKEP_FIELD(restart);
  SKEP_FIELD(placement);
  SKEP_FIELD(log_driver);
  SKEP_FIELD(cluster_log_driver);
  SKEP_FIELD(networks);
  SKEP_FIELD(force_update);
  SKEP_FIELD(runtime);
  SKEP_FIELD(registry_auth);
  SKEP_FIELD(binds_host_paths);
  SKEP_FIELD(reload_signal);
  SKEP_FIELD(reads_api_only);
  SKEP_FIELD(host_ports);
  SKEP_FIELD(allowed_clients);
  SKEP_FIELD(network_of);
  SKEP_FIELD(guarded_volumes);
  SKEP_NEW_FIELD(confined, model::FeatureLevel::safe_defaults, "a new or changed service");
}

void fields(auto& visit, Is<model::UpdateConfig> auto& value) {
  SKEP_FIELD(parallelism);
  SKEP_FIELD_AS(delay, delay_ns);
  SKEP_FIELD(failure_action);
  SKEP_FIELD_AS(monitor, monitor_ns);
  SKEP_FIELD(max_failure_ratio);
  SKEP_FIELD(order);
}

void fields(auto& visit, Is<model::EndpointSpec> auto& value) {
  SKEP_FIELD(mode);
  SKEP_FIELD(ports);
}

// Stores the variant Mode as flat fields of the spec's message.
void mode_fields(auto& visit, Is<model::Mode> auto& mode) {
  const auto* replicated = std::get_if<model::Replicated>(&mode);
  const auto* batch = std::get_if<model::ReplicatedJob>(&mode);
  uint64_t replicas = replicated ? replicated->replicas : batch ? batch->total_completions : 0;
  uint64_t max_concurrent = batch ? batch->max_concurrent : 0;
  bool job = batch || std::holds_alternative<model::GlobalJob>(mode);
  bool global = !replicated && !batch;
  visit(replicas, SKEP_WIRE(replicas));
  visit(global, SKEP_WIRE(global));
  visit(job, SKEP_WIRE(job));
  visit(max_concurrent, SKEP_WIRE(max_concurrent));
  if constexpr (kReads<decltype(visit)>) {
    const model::Mode modes[2][2] = {
        {model::Replicated{replicas}, model::ReplicatedJob{max_concurrent, replicas}},
        {model::Global(), model::GlobalJob()}};
    mode = modes[global][job];
  }
}

void fields(auto& visit, Is<model::Dependency> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(condition);
}

void fields(auto& visit, Is<model::ServiceSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(labels);
  SKEP_FIELD(task);
  mode_fields(visit, value.mode);
  SKEP_FIELD(update);
  SKEP_FIELD(rollback);
  SKEP_FIELD(endpoint);
  SKEP_FIELD(as_given);
  SKEP_FIELD(owner);
  SKEP_NEW_FIELD(heeds_firewall, model::FeatureLevel::safe_defaults, "a new or changed port");
  if constexpr (kReads<decltype(visit)>) {
    // `settings` isn't stored, so derive it from the labels. Ignore errors: a bad label can only be
    // in a request forwarded to the leader, which validates and rejects that request afterwards.
    value.settings = model::parse_label_settings(value).value_or(model::LabelSettings());
  } else if constexpr (std::is_same_v<decltype(visit), HeapCounter&>) {
    visit.add(value.settings.dependencies);
  }
}

RequiredLevel level_of_fields(const model::ServiceSpec& spec) {
  LevelFinder finder;
  fields(finder, spec);
  return {.managers = finder.level, .what = finder.what, .nodes = finder.level};
}

void fields(auto& visit, Is<model::Rollout> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(phase);
  SKEP_FIELD_AS(started_at, started_at_unix_ns);
  SKEP_FIELD_AS(completed_at, completed_at_unix_ns);
  SKEP_FIELD(slots);
  SKEP_FIELD(failures);
  SKEP_FIELD(reached);
  SKEP_FIELD(canary);
  SKEP_FIELD(slots_expected);
  SKEP_FIELD(slots_missing);
  SKEP_FIELD(held_by);
  SKEP_FIELD(goes_back);
  SKEP_FIELD(note);
}

void fields(auto& visit, Is<model::DependencyWait> auto& value) {
  fields(visit, value.dependency);
  SKEP_FIELD(reason);
}

void fields(auto& visit, Is<model::JobStatus> auto& value) {
  SKEP_FIELD(iteration);
  SKEP_FIELD_AS(last_execution, last_execution_unix_ns);
  SKEP_FIELD(skipped);
  SKEP_FIELD(schedule);
  SKEP_FIELD(idle);
  SKEP_FIELD(runs);
  SKEP_FIELD(failure);
  SKEP_FIELD(schedule_error);
}

void fields(auto& visit, Is<model::LogNode> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD_AS(until, until_unix_ns);
}

void fields(auto& visit, Is<model::Service> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(name);
  SKEP_FIELD(spec_version);
  SKEP_FIELD(previous_spec_version);
  SKEP_FIELD(rollout);
  SKEP_FIELD(ports);
  SKEP_FIELD(virtual_ips);
  SKEP_FIELD(job);
  SKEP_FIELD(wait);
  SKEP_FIELD(log_nodes);
}

// --- task

void fields(auto& visit, Is<model::ContainerStatus> auto& value) {
  SKEP_FIELD(container_id);
  SKEP_FIELD(pid);
  SKEP_FIELD(exit_code);
}

void fields(auto& visit, Is<model::TaskCondition> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(text);
  SKEP_FIELD(ports);
  SKEP_FIELD_AS(causes.exit_code, caused_by_exit_code);
  SKEP_FIELD_AS(causes.out_of_memory, caused_by_out_of_memory);
  SKEP_FIELD_AS(causes.resources, caused_by_resources);
  SKEP_FIELD_AS(causes.constraints, caused_by_constraints);
  SKEP_FIELD_AS(causes.exhausted, caused_by_exhaustion);
  SKEP_FIELD_AS(causes.lost, caused_by_loss);
}

void fields(auto& visit, Is<model::TaskStatus> auto& value) {
  SKEP_FIELD(state);
  SKEP_FIELD_AS(timestamp, timestamp_unix_ns);
  SKEP_FIELD_AS(applied_at, applied_at_unix_ns);
  SKEP_FIELD(message);
  SKEP_FIELD_AS(conditions.all, conditions);
  SKEP_FIELD(container);
  SKEP_FIELD(local_address);
  SKEP_FIELD(reserves_addresses);
  SKEP_FIELD(binds_files_only);
  SKEP_FIELD(nonlocal_volumes);
  SKEP_FIELD(anonymous_volumes);
  SKEP_FIELD(unwritten_folders);
  SKEP_FIELD(reloaded_version);
  SKEP_FIELD(has_image_files);
  SKEP_FIELD(listening_ports);
  SKEP_FIELD(health_checked);
  SKEP_FIELD(interrupted);
  SKEP_FIELD(host_ports);
}

void fields(auto& visit, Is<model::TaskVolume> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(name);
  SKEP_FIELD(mount);
}

void fields(auto& visit, Is<model::DataUse> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(id);
  SKEP_FIELD(epoch);
  SKEP_FIELD(has_files);
  visit(OrNone{value.replaces}, SKEP_WIRE(replaces));
}

void fields(auto& visit, Is<model::Task> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(service);
  SKEP_FIELD(service_name);
  SKEP_FIELD_AS(slot.number, slot);
  visit(OrNone{value.slot.node}, SKEP_WIRE(slot_node));
  SKEP_FIELD(spec_version);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(desired);
  SKEP_FIELD(status);
  SKEP_FIELD_AS(start_at, start_at_unix_ns);
  visit(OrNone{value.start_after}, SKEP_WIRE(start_after));
  SKEP_FIELD_AS(made_for.rollout, made_for_rollout);
  SKEP_FIELD_AS(stops_for.successor, stops_for_successor);
  SKEP_FIELD_AS(made_for.restart, made_for_restart);
  SKEP_FIELD_AS(stops_for.lost_node, stops_for_lost_node);
  SKEP_FIELD_AS(stops_for.rebalance, stops_for_rebalance);
  SKEP_FIELD(gave_up);
  SKEP_FIELD(is_first_failure);
  SKEP_FIELD(volume_driver);
  SKEP_FIELD(expected_volumes);
  SKEP_FIELD(awaits_expected_volumes);
  SKEP_FIELD(data);
  SKEP_FIELD(observes_volumes);
  SKEP_FIELD(expected_shares);
  SKEP_FIELD(former_ports);
  SKEP_FIELD(served_ports);
  SKEP_FIELD(is_fenced);
  visit(OrNone{value.resumes_on}, SKEP_WIRE(resumes_on));
  visit(OrNone{value.returns_to}, SKEP_WIRE(returns_to));
  SKEP_FIELD(generic_resources);
  SKEP_FIELD(addresses);
  SKEP_FIELD(volumes);
}

// --- network

void fields(auto& visit, Is<model::Subnet> auto& value) {
  SKEP_FIELD(subnet);
  SKEP_FIELD(ip_range);
  SKEP_FIELD(gateway);
  SKEP_FIELD(auxiliary);
}

void fields(auto& visit, Is<model::NetworkSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(driver);
  SKEP_FIELD(labels);
  SKEP_FIELD(options);
  SKEP_FIELD(attachable);
  SKEP_FIELD(subnet);
  SKEP_FIELD(ip_range);
  SKEP_FIELD(gateway);
  SKEP_FIELD(auxiliary);
  SKEP_FIELD(more_subnets);
  SKEP_FIELD(internal);
  SKEP_FIELD(owner);
}

void fields(auto& visit, Is<model::Network> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(spec);
  SKEP_FIELD(ingress);
  SKEP_FIELD(subnet);
  SKEP_FIELD(gateway);
  SKEP_FIELD(vxlan_id);
  SKEP_FIELD(last_address);
  SKEP_FIELD(scope);
}

// --- configs and secrets

void fields(auto& visit, Is<model::FileSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(labels);
  SKEP_FIELD(data);
  SKEP_FIELD(templating);
  SKEP_FIELD(owner);
}

template <class File>
requires Is<File, model::Config> || Is<File, model::Secret>
void fields(auto& visit, File& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(spec);
}

// --- stacks

void fields(auto& visit, Is<model::StackRevision> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(stack);
  SKEP_FIELD(number);
  SKEP_FIELD(user);
  SKEP_FIELD(reason);
  SKEP_FIELD(services);
  SKEP_FIELD(changed);
  SKEP_FIELD(rollback_to);
  SKEP_FIELD(notes);
  SKEP_FIELD(message);
  SKEP_FIELD(deploy);
}

void fields(auto& visit, Is<model::StackChange> auto& value) {
  SKEP_FIELD(stack);
  SKEP_FIELD(base);
  SKEP_FIELD(user);
  SKEP_FIELD(rollback_to);
  SKEP_FIELD(skips_jobs);
  SKEP_FIELD(networks);
  SKEP_FIELD(configs);
  SKEP_FIELD(secrets);
  SKEP_FIELD(services);
  SKEP_FIELD(removed);
  SKEP_FIELD(notes);
  SKEP_FIELD(reason);
  SKEP_FIELD(message);
  SKEP_FIELD_AS(timeout, timeout_ns);
  SKEP_FIELD(goes_back);
  SKEP_FIELD(backup);
}

// --- the functions of codec.hpp

SKEP_ENCODED_TYPES(SKEP_DEFINE_CODEC)

}  // namespace skep::codec
