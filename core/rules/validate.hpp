// Validates specs in isolation.
//
// These rules don't depend on cluster state: names, limits, enumerations, syntax. The manager
// checks whatever involves other objects (a name already taken, a port in use). Every error is
// `invalid` and starts with the field's API name. Pure; any thread.
//
// The rules: docs/semantics.md#services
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
// Service label: with "host", binds of Docker's paths are the machine's own. With "read", its
// socket is skep's with the role `read`.
inline constexpr std::string_view kApiLabel = "skep.api";
// The labels by which a container is known as a task's.
inline constexpr std::string_view kTaskLabelPrefix = "com.docker.swarm.";

// The node label with which an administrator approves the renewal of a certificate that expired
// over a year ago (core/identity/expiry.hpp). Its only value is "true".
inline constexpr char kRenewalLabel[] = "skep.renew";

// Letters and digits, with '-', '_' and '.' inside, up to 63 characters. Errors start with `field`.
Status validate_name(std::string_view field, std::string_view name);

// "httpd", "example.org:5000/team/httpd:2.4", "httpd@sha256:...": the syntax only.
Status validate_image_reference(std::string_view field, std::string_view reference);

// Whether a health check's test is CMD or CMD-SHELL, followed by something to run.
bool is_health_command(const std::vector<std::string>& test);

// A container's spec that has no templates, or whose templates were expanded.
Status validate_container_spec(const ContainerSpec& container);
// Validates everything that a standalone container is made from. Errors start with the field's last
// name only.
Status validate_standalone_task(const TaskSpec& task);
// An empty name is accepted: the manager generates one.
Status validate_service_spec(const ServiceSpec& spec);
// The settings that the spec's labels and mode stand for.
Result<LabelSettings> parse_label_settings(const ServiceSpec& spec);
// Whether the labels have Traefik send requests straight to the tasks, and not to the virtual IP.
bool traefik_routes_to_tasks(const Labels& service_labels);
// The value of the label skep.drain ("2s"), or the default for these labels. `invalid` unless it is
// a non-negative duration.
Result<Nanoseconds> drain_time(const Labels& service_labels);

// Whether the driver exists is not checked here.
Status validate_network_spec(const NetworkSpec& spec);
// Checks the permanent `swarm init` settings: address pools, subnet size and data path port.
Status validate_cluster_networking(const Cluster& cluster);

Status validate_node_spec(const NodeSpec& spec);
Status validate_cluster_spec(const ClusterSpec& spec);
// A name of 1 to 64 letters, digits, '.', '-' and '_' that begins and ends with a letter or digit.
Status validate_file_spec(const FileKind& kind, const FileSpec& spec);

// Whether `text` names a Linux signal: "SIGTERM", "term", "15", "SIGRTMIN+3".
bool is_signal(std::string_view text);

}  // namespace skep::model
