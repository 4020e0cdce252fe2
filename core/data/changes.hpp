// The only writer of data and claims (core/model/data.hpp). Each function leaves the invariant of check.hpp
// true. None may be called before is_migrated(), unless it says so. Pure; any thread.
//
// The rules: docs/internals/data.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/usage.hpp"
#include "core/store/draft.hpp"

namespace skep::data {

// --- tasks and services

// Gives a task that has just got its node the data that it is to mount there, which is expected from now on
// if it is new. Returns Task::data; nothing before the migration.
std::vector<model::DataUse> place(store::Draft& draft, const model::Task& task,
                                  model::WallTime now);
// Follows a change of a placed task. One that has ended changes nothing later, so its history can't bring back
// data that a person has removed.
void follow_task(store::Draft& draft, const model::Task& task, Start start, model::WallTime now);
// Writes down a service's labels and stack, for the time when it is removed or no longer has a mount.
void follow_service(store::Draft& draft, const model::ServiceSpec& before,
                    const model::ServiceSpec& after);
// `task` has started in the place of `replica`, a task of another service that need not exist. What both mount
// becomes the replica's data too, unless it has other data under that name.
void follow_stand_in(store::Draft& draft, const model::Task& task, const model::Task& replica);
// Where all replicas of the service have the same data, leaves only the first its claim. The others then find
// that data only while the service shares it.
void part_replicas(store::Draft& draft, const std::string& service);
// Takes a service off the data that others have mounted too, as if it had never run.
void forget_service(store::Draft& draft, const std::string& service);

// --- claims

// Says that the slot of `task` has `data` under the name `volume`, and notes it if that is a change of nodes.
void claim(store::Draft& draft, const model::Task& task, const std::string& volume,
           const model::Data& data);
// For an import, a deploy or a restore: gives a slot the data at `wanted.place`. A place with a node replaces
// any earlier claim. With only a host name, that machine need not be a node yet. Errors: invalid, conflict.
Status claim_at(store::Draft& draft, model::VolumeClaim wanted, model::IdSource& ids,
                model::WallTime now);
void release(store::Draft& draft, model::VolumeClaimId id);

// --- what people and nodes say

// Ignores news of a cluster volume or a tmpfs. `made` with an id says that the data's heir has shown that id.
// Errors: invalid; not_found if the node is gone; conflict if the data is to go while a task uses it.
Status note(store::Draft& draft, const model::VolumeNews& news, model::IdSource& ids,
            model::WallTime now);
// A node has said which driver the data has.
void set_driver(store::Draft& draft, model::DataId id, const model::VolumeDriverConfig& driver);
// Follows a node that has joined, left, been removed or changed its name. `hostname` is one that it has or had.
void follow_node(store::Draft& draft, model::NodeId node, const std::string& hostname);

// --- copies and operations

// Returns the data at that place. Files that the managers don't know get a row, as expected ones.
model::DataId adopt(store::Draft& draft, const model::Node& node, const std::string& name,
                    model::IdSource& ids, model::WallTime now);
// Gives the data a new epoch, which makes all earlier orders and tasks late.
void advance_epoch(store::Draft& draft, model::DataId id, model::WallTime now);
// Adds the copy, or replaces that of its node.
void set_copy(store::Draft& draft, model::DataId id, const model::DataCopy& copy);
void drop_copy(store::Draft& draft, model::DataId id, model::NodeId node);

// What becomes of the main copy that a hand-over leaves behind.
enum class Left : uint8_t {
  spare,
  unlisted,  // it is gone, or it is a feature's to list
};
// Makes the copy on `to` the main one. Whatever else had the name there is gone.
void hand_over(store::Draft& draft, model::DataId id, const model::Node& to, Left left,
               model::WallTime now);
// Gives the replicas of `from` the data `to` in its place.
void redirect(store::Draft& draft, model::DataId from, model::DataId to);
// The main copy is deleted, so the spares may go too. A claim of a service that exists stays, and keeps its
// replica on that node, where it gets new data.
void remove(store::Draft& draft, model::DataId id);
// Like remove(), but the managers only do without the data. Its spares stay until a person deletes them.
void give_up(store::Draft& draft, model::DataId id);

// --- the rows of skep 1.0

// For early.hpp, before the migration: stores a row as skep 1.0 would have.
void add_early_row(store::Draft& draft, model::Data row);
// Gives each claim that has only a place the id of its data. Each body of data keeps the id of its row.
void migrate(store::Draft& draft, model::IdSource& ids);
// Returns the data at a place, or else a removed row for it. The caller must give that a claim or a copy.
model::DataId row_for(store::Draft& draft, const model::VolumeClaim::Place& place,
                      const std::string& name, model::IdSource& ids, model::WallTime since);

}  // namespace skep::data
