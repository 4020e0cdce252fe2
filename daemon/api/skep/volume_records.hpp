// The recorders (api::Recorder) by which a user's requests about volumes reach the managers' record
// of where data is (core/model/data.hpp). Only an administrator's request adds a row.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// For POST /volumes/create. Fails if a label about data can't be recorded.
asio::awaitable<Status> record_made_volume(Context& context, const Request& request,
                                           model::NodeId node, const Response& response);
// For POST /skep/v1/volumes/{name}/restore.
asio::awaitable<Status> record_filled_volume(Context& context, const Request& request,
                                             model::NodeId node, const Response& response);
// For DELETE /volumes/{name}.
asio::awaitable<Status> record_removed_volume(Context& context, const Request& request,
                                              model::NodeId node, const Response& response);
// For POST /volumes/prune.
asio::awaitable<Status> record_pruned_volumes(Context& context, const Request& request,
                                              model::NodeId node, const Response& response);

}  // namespace skep::api
