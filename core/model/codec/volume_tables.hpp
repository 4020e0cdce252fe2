// The field tables of volumes and their backups. They are a part of tables.cpp, which alone includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/enums.hpp"
#include "core/model/codec/fields.hpp"

namespace skep::codec {

void fields(auto& visit, Is<model::VolumeClaim> auto& value) {
  visit(OrNone{value.id}, SKEP_WIRE(id));
  SKEP_FIELD(meta);
  SKEP_FIELD(service);
  SKEP_FIELD(slot);
  SKEP_FIELD(volume);
  visit(OrNone{value.data}, SKEP_WIRE(data));
  visit(OrNone{value.place.node}, SKEP_WIRE(node));
  SKEP_FIELD_AS(place.hostname, hostname);
  SKEP_FIELD(former_hostname);
  visit(OrNone{value.moved_task}, SKEP_WIRE(moved_task));
}

void fields(auto& visit, Is<model::ServiceMount> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(slot);
  SKEP_FIELD(stack);
  SKEP_FIELD(source);
  SKEP_FIELD(target);
  SKEP_FIELD(labels);
  SKEP_FIELD_AS(used_at, used_at_unix_ns);
}

void fields(auto& visit, Is<model::DataCopy> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(hostname);
  SKEP_FIELD(state);
}

void fields(auto& visit, Is<model::Data> auto& value) {
  visit(OrNone{value.id}, SKEP_WIRE(id));
  SKEP_FIELD(meta);
  SKEP_FIELD(name);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(hostname);
  SKEP_FIELD(state);
  SKEP_FIELD(shared);
  SKEP_FIELD(reported_shared);
  SKEP_FIELD(unwritten);
  SKEP_FIELD(filled);
  SKEP_FIELD(driver);
  SKEP_FIELD(labels);
  SKEP_FIELD(mounts);
  SKEP_FIELD(owner);
  SKEP_FIELD(copies);
  SKEP_FIELD(epoch);
  SKEP_FIELD_AS(since, since_unix_ns);
  visit(OrNone{value.heir}, SKEP_WIRE(heir));
  visit(value.given_up, SKEP_WIRE(given_up));
}

void fields(auto& visit, Is<model::VolumeNews> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(record);
}

void fields(auto& visit, Is<model::StandbyCopy> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(hostname);
  SKEP_FIELD(snapshot);
  SKEP_FIELD_AS(taken_at, taken_at_unix_ns);
  SKEP_FIELD(lacks_base);
  SKEP_FIELD(keep_before);
  SKEP_FIELD(obsolete);
  SKEP_FIELD_AS(failed_at, failed_at_unix_ns);
}

void fields(auto& visit, Is<model::StandbyFailure> auto& value) {
  SKEP_FIELD(kind);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(text);
}

void fields(auto& visit, Is<model::Standby> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(name);
  SKEP_FIELD(node);
  SKEP_FIELD(hostname);
  SKEP_FIELD(set);
  SKEP_FIELD(services);
  SKEP_FIELD_AS(period, period_ns);
  SKEP_FIELD(driver);
  SKEP_FIELD(epoch);
  SKEP_FIELD_AS(begun_at, begun_at_unix_ns);
  SKEP_FIELD_AS(ended_at, ended_at_unix_ns);
  SKEP_FIELD_AS(took, took_ns);
  SKEP_FIELD(copies);
  visit(OrNone{value.move_to}, SKEP_WIRE(move_to));
  SKEP_FIELD(catch_ups);
  visit(OrNone{value.lease}, SKEP_WIRE(lease));
  SKEP_FIELD(failure);
  SKEP_FIELD(failures);
  SKEP_FIELD(retired);
  visit(OrNone{value.data}, SKEP_WIRE(data));
  SKEP_FIELD(service_ids);
  SKEP_FIELD_AS(promoted_at, promoted_at_unix_ns);
  SKEP_FIELD(promotion_note);
}

void fields(auto& visit, Is<model::StandbyChange::Row> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(epoch);
  SKEP_FIELD(driver);
}

void fields(auto& visit, Is<model::StandbyChange> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(job);
  SKEP_FIELD(rows);
  SKEP_FIELD(epoch);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(failure);
  SKEP_FIELD(is_automatic);
}

void fields(auto& visit, Is<model::Fence> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(node);
  SKEP_FIELD(witnesses);
  SKEP_FIELD(key);
  SKEP_FIELD(volumes);
  visit(OrNone{value.task}, SKEP_WIRE(task));
  SKEP_FIELD_AS(lease, lease_ns);
  SKEP_FIELD_AS(wait, wait_ns);
  SKEP_FIELD(phase);
  SKEP_FIELD(may_replace);
  SKEP_FIELD(is_announced);
  SKEP_FIELD(problem);
  SKEP_FIELD(untold);
  SKEP_FIELD_AS(heard_at, heard_at_unix_ns);
  SKEP_FIELD_AS(heard_limit, heard_limit_unix_ns);
}

void fields(auto& visit, Is<model::FenceChange> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(from);
  SKEP_FIELD(to);
  SKEP_FIELD(problem);
  SKEP_FIELD(told);
  SKEP_FIELD_AS(heard_at, heard_at_unix_ns);
}

void fields(auto& visit, Is<model::Topology> auto& value) {
  SKEP_FIELD(segments);
}

void fields(auto& visit, Is<model::VolumeSecret> auto& value) {
  SKEP_FIELD(key);
  SKEP_FIELD(secret);
}

void fields(auto& visit, Is<model::ClusterVolumeSpec> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD(driver);
  SKEP_FIELD(options);
  SKEP_FIELD(labels);
  SKEP_FIELD(group);
  SKEP_FIELD(scope);
  SKEP_FIELD(sharing);
  SKEP_FIELD(availability);
  SKEP_FIELD(required_bytes);
  SKEP_FIELD(limit_bytes);
  SKEP_FIELD(secrets);
  SKEP_FIELD(required);
  SKEP_FIELD(preferred);
}

void fields(auto& visit, Is<model::VolumeFailure> auto& value) {
  SKEP_FIELD(error);
  SKEP_FIELD(failures);
  SKEP_FIELD(given_up);
}

void fields(auto& visit, Is<model::VolumeUser> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(use);
  SKEP_FIELD(state);
}

void fields(auto& visit, Is<model::VolumeAttachment> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(hostname);
  SKEP_FIELD(driver);
  SKEP_FIELD(state);
  SKEP_FIELD(epoch);
  SKEP_FIELD(context);
  SKEP_FIELD(capacity_bytes);
  SKEP_FIELD(users);
  SKEP_FIELD(wait_reason);
  SKEP_FIELD(failure);
  SKEP_FIELD(refusals);
}

void fields(auto& visit, Is<model::VolumeSnapshot> auto& value) {
  SKEP_FIELD(name);
  SKEP_FIELD_AS(created_at, created_at_unix_ns);
  SKEP_FIELD(state);
  SKEP_FIELD(failure);
  SKEP_FIELD(source);
}

void fields(auto& visit, Is<model::ClusterVolume> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(spec);
  SKEP_FIELD(state);
  SKEP_FIELD(handle);
  SKEP_FIELD(capacity_bytes);
  SKEP_FIELD(failure);
  visit(OrNone{value.controller}, SKEP_WIRE(controller));
  SKEP_FIELD(epoch);
  SKEP_FIELD(attachments);
  SKEP_FIELD(snapshots);
  SKEP_FIELD(owners);
  SKEP_FIELD(managers_only);
  SKEP_FIELD(accessible);
  SKEP_FIELD(secret_data);
  SKEP_FIELD(source);
}

void fields(auto& visit, Is<model::VolumeChange> auto& value) {
  SKEP_FIELD(kind);
  visit(OrNone{value.volume}, SKEP_WIRE(volume));
  SKEP_FIELD(version);
  SKEP_FIELD(spec);
  SKEP_FIELD(snapshot);
  SKEP_FIELD(force);
}

void fields(auto& visit, Is<model::Operation> auto& value) {
  visit(OrNone{value.id}, SKEP_WIRE(id));
  SKEP_FIELD(meta);
  SKEP_FIELD(volumes);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(purpose);
  SKEP_FIELD(stops_users);
  SKEP_FIELD(writes);
  SKEP_FIELD_AS(expires_at, expires_at_unix_ns);
  visit(OrNone{value.cluster_volume}, SKEP_WIRE(cluster_volume));
  SKEP_FIELD(lasting);
  SKEP_FIELD(kind);
  SKEP_FIELD(step);
  visit(OrNone{value.to}, SKEP_WIRE(to));
  SKEP_FIELD(data);
  SKEP_FIELD(bytes);
  SKEP_FIELD(done_bytes);
  SKEP_FIELD(failure);
  SKEP_FIELD(warning);
}

void fields(auto& visit, Is<model::OperationChange> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(operation);
}

void fields(auto& visit, Is<model::VolumeStep> auto& value) {
  SKEP_FIELD(volume);
  SKEP_FIELD(action);
  visit(OrNone{value.node}, SKEP_WIRE(node));
  SKEP_FIELD(epoch);
  SKEP_FIELD(capacity_bytes);
  visit(OrNone{value.user}, SKEP_WIRE(user));
  SKEP_FIELD(snapshot);
}

void fields(auto& visit, Is<model::VolumeReport> auto& value) {
  SKEP_FIELD(step);
  SKEP_FIELD(outcome);
  SKEP_FIELD(text);
  SKEP_FIELD(capacity_bytes);
  SKEP_FIELD(staged_late);
  SKEP_FIELD(accessible);
}

void fields(auto& visit, Is<model::BackupPause> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD_AS(duration, duration_ns);
}

void fields(auto& visit, Is<model::BackupRun> auto& value) {
  SKEP_FIELD_AS(started_at, started_at_unix_ns);
  SKEP_FIELD_AS(ended_at, ended_at_unix_ns);
  SKEP_FIELD(backup);
  SKEP_FIELD(complete);
  SKEP_FIELD(bytes);
  SKEP_FIELD(failure);
}

void fields(auto& visit, Is<model::BackupCopy> auto& value) {
  SKEP_FIELD(key);
  SKEP_FIELD_AS(time, time_unix_ns);
  SKEP_FIELD(bytes);
  SKEP_FIELD(lacked_room);
  visit(OrNone{value.data}, SKEP_WIRE(data));
}

void fields(auto& visit, Is<model::Backups> auto& value) {
  SKEP_FIELD(revision);
  SKEP_FIELD(location);
  SKEP_FIELD(access);
  visit(OrNone{value.folder_node}, SKEP_WIRE(folder_node));
  SKEP_FIELD(schedule);
  SKEP_FIELD(keep);
  SKEP_FIELD(times);
  visit(OrNone{value.running_on}, SKEP_WIRE(running_on));
  SKEP_FIELD(progress);
  SKEP_FIELD_AS(succeeded_at, succeeded_at_unix_ns);
  SKEP_FIELD(runs);
  SKEP_FIELD(pauses);
  SKEP_FIELD(copies);
  SKEP_FIELD(substitutes);
}

}  // namespace skep::codec
