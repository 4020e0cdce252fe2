// How a handler begins an operation that the leader carries out (core/model/operation.hpp), and waits for it.
//
// Neither function heeds a user's scope: the caller has checked that the volumes are the user's.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/operation.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Errors: precondition if one of its nodes runs an older skepd; those of data::change_operation().
asio::awaitable<Result<model::OperationId>> begin_operation(Context& context,
                                                            model::Operation wish);

// Returns the row once the operation has ended, well or not. Errors: the outcome is unknown.
asio::awaitable<Result<model::Operation>> await_operation(Context& context, model::OperationId id);

}  // namespace skep::api
