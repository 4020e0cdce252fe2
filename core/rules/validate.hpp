// Validates specs in isolation.
//
// These rules don't depend on cluster state: names, limits, enumerations, syntax. The manager
// checks whatever involves other objects (a name already taken, a port in use). Every error is
// `invalid` and starts with the field's API name. Pure; any thread.
//
// The rules: docs/reference/semantics.md#services
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/rules/files.hpp"

namespace skep::model {

inline constexpr size_t kNameLengthMax = 63;                 // as a DNS label
inline constexpr int64_t kNanoCpusMin = 1'000'000;           // a thousandth of a CPU
inline constexpr int64_t kMemoryBytesMin = 4 * 1024 * 1024;  // the kernel refuses less
inline constexpr uint64_t kReplicasMax = 1'000'000;          // of one service
inline constexpr size_t kLabelsMax = 1024;
inline constexpr Nanoseconds kHealthTimeMin = std::chrono::milliseconds(1);  // as in Docker
// Service label: What a bind of Docker's socket leads to. By default it leads to skep's API, with
// all rights unless the bind is read-only. With `read`, it has only the role `read`. With `host`, binds
// of Docker's socket and data folder are the machine's own, and aren't redirected to skep's.
// Example: skep.api=read
inline constexpr std::string_view kApiLabel = "skep.api";
// The prefix of the labels that mark a container as belonging to a task.
inline constexpr std::string_view kTaskLabelPrefix = "com.docker.swarm.";

// core/identity/expiry.hpp has the rules for expired certificates.
//
// Node label: Allows the node to renew a certificate that expired over a year ago. The only value
// is `true`, and the renewal removes the label.
// Example: skep.allow-renewal=true
inline constexpr char kRenewalLabel[] = "skep.allow-renewal";

// Checks that `name` has 1 to 63 letters, digits, '-', '_' and '.', begins and ends with a letter
// or digit, and has no "..". An error's message starts with `field`.
Status validate_name(std::string_view field, std::string_view name);

// Checks only the syntax of an image reference, such as "httpd", "example.org:5000/team/httpd:2.4"
// or "httpd@sha256:...".
Status validate_image_reference(std::string_view field, std::string_view reference);

// Whether a health check's test is CMD or CMD-SHELL, followed by something to run.
bool is_health_command(const std::vector<std::string>& test);

// Validates a container's spec. Its templates, if any, must already be expanded.
Status validate_container_spec(const ContainerSpec& container);
// Validates a standalone container's spec. Errors start with the field's name, without prefixes
// such as "TaskTemplate.".
Status validate_standalone_task(const TaskSpec& task);
// Validates a service's spec. An empty name is accepted, because the manager then generates one.
Status validate_service_spec(const ServiceSpec& spec);
// Parses the spec's `skep.*` labels into settings. The service's mode may affect the result.
Result<LabelSettings> parse_label_settings(const ServiceSpec& spec);
// Whether the labels have Traefik send requests straight to the tasks, and not to the virtual IP.
bool traefik_routes_to_tasks(const Labels& service_labels);
// Parses the label skep.drain-time (such as "2s"), the time that a task gets to finish its requests
// before it is stopped. The default is longer if the labels make Traefik route straight to the
// tasks, or if a feature's label needs that. Errors: invalid, unless the value is a non-negative duration.
Result<Nanoseconds> drain_time(const Labels& service_labels);

// Validates a network's spec, but doesn't check that the driver it names exists.
Status validate_network_spec(const NetworkSpec& spec);
// Checks the permanent `swarm init` settings: address pools, subnet size and data path port.
Status validate_cluster_networking(const Cluster& cluster);

Status validate_node_spec(const NodeSpec& spec);
Status validate_cluster_spec(const ClusterSpec& spec);
// Validates a config or secret. Its name is 1 to 64 letters and digits, with '.', '-', '_' inside.
Status validate_file_spec(const FileKind& kind, const FileSpec& spec);

// Whether `text` names a Linux signal: "SIGTERM", "term", "15", "SIGRTMIN+3".
bool is_signal(std::string_view text);

}  // namespace skep::model
