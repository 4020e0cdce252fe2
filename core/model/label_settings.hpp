// The settings of a service that Docker's spec has no field for. Users write them as `skep.*`
// labels, which Docker's clients keep.
//
// They are parsed once, when a spec is accepted or decoded (parse_label_settings() in
// validate.hpp). Only the labels are stored.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/time.hpp"

namespace skep::model {

// Service label: How long a new task of an update may take to start running before it counts as
// failed. The default is 10 minutes.
// Example: skep.progress-deadline=30m
inline constexpr std::string_view kProgressDeadlineLabel = "skep.progress-deadline";
inline constexpr Nanoseconds kProgressDeadlineDefault = std::chrono::minutes(10);
// Service label: For this long after a deploy has changed the service, the leader rolls the stack back
// if the service's site fails many requests, or its tasks keep crashing. The former version must
// be able to work with the new one's data. At most 24h.
// Example: skep.rollback-within=10m
inline constexpr std::string_view kRollbackWithinLabel = "skep.rollback-within";
// Service label: How long before its stop signal a task stops getting new connections. The default
// is 250 ms, 2 s for a service with `skep.https`, and 20 s for one behind Traefik.
// Example: skep.drain-time=5s
inline constexpr std::string_view kDrainTimeLabel = "skep.drain-time";
inline constexpr Nanoseconds kDrainDefault = std::chrono::milliseconds(250);
// The drain time for a service behind the Traefik proxy. Traefik polls the list of tasks every 15
// s, and may take 2 s more to stop sending connections to a task.
inline constexpr Nanoseconds kDrainBehindTraefik = std::chrono::seconds(20);
// Service label: How long skep waits before it replaces a task whose node is down. By default, a
// task with data waits 30 s, or 10 minutes after a clean shutdown, and other tasks are replaced at
// once. A replica that is pinned to its volume (see `skep.volumes`) waits without limit.
// Example: skep.node-loss-grace=5m
inline constexpr std::string_view kNodeLossGraceLabel = "skep.node-loss-grace";
inline constexpr Nanoseconds kNodeLossGraceDefault = std::chrono::seconds(30);
// If a node has shut down cleanly, its tasks that keep data there wait this long by default before
// they are replaced, instead of kNodeLossGraceDefault. This allows for a reboot, in which a
// server's firmware alone may take minutes.
inline constexpr Nanoseconds kRebootGraceDefault = std::chrono::minutes(10);
// core/update/conditions.hpp says when a condition is met.
//
// Service label: The services that must be up before a new version of this one starts. Each has a
// condition: `started`, `healthy` or, for a job, `completed`. A restart doesn't wait for them.
// Example: skep.depends-on=db:healthy,migrate:completed
inline constexpr const char* kDependsOnLabel = "skep.depends-on";
// Service label: Overrules where tasks with local volumes and binds run. By default, all that mount
// one run on its node, and wait for that node. With `pin`, the replicas spread, and each waits for
// the node with its own data. With `move`, they spread, and start elsewhere without their data. With
// `share`, they stay together even if the spec would part them.
// Example: skep.volumes=move
inline constexpr std::string_view kVolumesLabel = "skep.volumes";
// Service label: With `allow`, a start-first update runs the old and the new task on one local
// volume at the same time, which would corrupt a database, and the only writer of a share is
// replaced although it may still run. With `prevent`, the default, the old task must stop first.
// Example: skep.volume-overlap=allow
inline constexpr std::string_view kVolumeOverlapLabel = "skep.volume-overlap";
// Service label: With the value `stay`, a global service also runs on drained and paused nodes. A
// storage plugin needs that, because it unmounts the volumes of the tasks that leave.
// Example: skep.on-drain=stay
inline constexpr std::string_view kOnDrainLabel = "skep.on-drain";
// Service label: Runs a job at these times, and not when it is created or changed. The value has
// cron's five fields or a word such as `@daily`, and then a time zone, by default UTC. With
// `off`, only `skep service run` begins a run.
// Example: skep.schedule="30 3 * * mon-fri Europe/Berlin"
inline constexpr std::string_view kScheduleLabel = "skep.schedule";
inline constexpr std::string_view kScheduleOff = "off";
// Set by skep: Marks a service that `skep stack stop` has stopped. The value is the number of
// replicas that `skep stack start` restores. A global service with this label has no tasks, and a
// scheduled job begins no runs.
inline constexpr std::string_view kStoppedLabel = "skep.stopped";
// Set by skep: Marks a service whose task is *attended*: it starts once a client waits for the exit
// of its container, and is stopped when that client leaves. `skep stack run` makes such services. The value
// names the service that it is a copy of.
inline constexpr std::string_view kAttendedLabel = "skep.attended";

// A task that fails this soon after its predecessor did is taken to repeat that failure.
inline constexpr Nanoseconds kRepeatedFailureWithin = std::chrono::minutes(5);
// How long a node keeps the log of a task that has left its service's history.
inline constexpr Nanoseconds kFormerLogsKept = std::chrono::hours(7 * 24);

enum class VolumePolicy : uint8_t {
  pin,   // the slot waits for that node
  move,  // the slot starts elsewhere, without its data
};

struct Dependency {
  enum class Condition : uint32_t { started, healthy, completed };
  std::string service;  // the other service's name; that service need not exist
  Condition condition = Condition::started;
  bool operator==(const Dependency&) const = default;
};

struct LabelSettings {
  Nanoseconds progress_deadline = kProgressDeadlineDefault;
  Nanoseconds drain_time = kDrainDefault;
  Nanoseconds rollback_within{};               // zero: a late failure is only reported
  std::optional<Nanoseconds> node_loss_grace;  // absent: the default depends on the task
  std::optional<VolumePolicy> volume_policy;   // absent: see volume_policy()
  std::vector<Dependency> dependencies;        // in the label's order
  bool stays_on_drain = false;
  bool is_stopped = false;
  std::string schedule{};  // valid for parse_schedule(), or kScheduleOff; empty: none
  bool operator==(const LabelSettings&) const = default;
};

}  // namespace skep::model
