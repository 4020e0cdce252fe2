// Asks a machine that has joined the cluster again whether it still has its volumes (core/data/adopt.hpp).
//
// The start of a task would prove that too, but a stopped or removed service starts none.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/where.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Asks the heir of `row` for the id in its mark. If that is the data's, its main copy is there from now on.
asio::awaitable<Status> ask_heir(Context& context, data::DataRow row);

// While this node leads, asks each heir once about each of its volumes. Never returns.
asio::awaitable<void> ask_heirs(Context& context);

}  // namespace skep::api
