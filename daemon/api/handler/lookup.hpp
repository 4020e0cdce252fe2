// Resolves a user's reference to an object: exact id, then exact name, then unique id prefix.
//
// Also converts stored rows to API views. Errors: not_found "service x not found"; an ambiguous
// prefix is `invalid`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/store/view.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Finds an object of any type that has unique names. `noun` is the type's name in errors.
template <store::Named T>
Result<store::Row<T>> find_named(const store::View& store, std::string_view noun,
                                 std::string_view reference);
Result<store::Row<model::Node>> find_node(const store::View& store, std::string_view reference);
Result<store::Row<model::Service>> find_service(const store::View& store,
                                                std::string_view reference);
Result<store::Row<model::Task>> find_task(const store::View& store, std::string_view reference);
Result<store::Row<model::Network>> find_network(const store::View& store,
                                                std::string_view reference);

docker_json::TrustView trust_view(const Context& context);
docker_json::NodeView node_view(model::NodeId leader, const model::Node& node);
// The service as the API shows it, without what `role` may not see.
docker_json::ServiceView service_view(const store::View& store, const model::Service& service,
                                      Role role);

}  // namespace skep::api
