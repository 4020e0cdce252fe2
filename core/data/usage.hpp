// What a task's use of some data says about that data: its driver, its mounts, and whether it is written.
// These return rows, and changes.cpp stores them. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/where.hpp"

namespace skep::data {

// Whether the task has had a container. A node may report a short task's end, but never its start.
bool has_used_volumes(const model::Task& task);

// Returns `stored` with what `assigned`, which is from declared_by(), adds to it.
model::Data merged(const store::View& view, const model::Data& stored, const model::Data& assigned);

// A node that is renamed gives new names to the volumes of its next tasks only.
enum class Start : uint8_t { just_now, earlier };

// Returns `row` once `task` has started with it.
model::Data started(const store::View& view, model::Data row, const model::Data& assigned,
                    const model::Task& task, Start start);

}  // namespace skep::data
