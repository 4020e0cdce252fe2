// The requests with which a manager has a node carry out an action of a job.
//
//   POST /skep/v1/standby-node/order     takes an Order
//   POST /skep/v1/standby-node/send      takes a Transfer
//   POST /skep/v1/standby-node/receive   takes a Transfer, and then the stream as raw input
//   POST /skep/v1/standby-node/pull      takes an ImageWish
//
// All are calls as in daemon/api/remote/node_call.hpp, and end with an Outcome.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json.hpp>

#include "daemon/api/handler/context.hpp"
#include "features/standby/rules/jobs.hpp"
#include "sdk/os/json.hpp"

namespace skep::model {
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(VolumeDriverConfig, name, options)
}

namespace skep::standby {

inline constexpr std::string_view kNodePath = "/skep/v1/standby-node/";

struct Outcome {
  model::StandbyFailure::Kind kind = model::StandbyFailure::Kind::other;  // none: it has succeeded
  std::string text{};
  std::map<std::string, model::Labels> labels{};  // of an order's volumes, by their names
  std::map<std::string, std::string> drivers{};   // by the ids of their rows (StandbyChange::Row)
};

// An image that the node should have before it takes over.
struct ImageWish {
  std::string image, registry_auth;  // as in a TaskSpec
};

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Order::Volume, name, standby, needs, keeps,
                                                keep_before, driver, labels, replaces_upload)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Order, kind, epoch, volumes, precedes_switch)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Transfer, name, standby, epoch, base)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Outcome, kind, text, labels, drivers)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(ImageWish, image, registry_auth)

// Errors: invalid.
template <class T>
Result<T> decode(std::string_view text) {
  try {
    return parse_json(text).get<T>();
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "a message about a standby is malformed");
  }
}

// The handler of all these requests (node.cpp).
api::Answer serve_node(api::Context& context, const api::Request& request, api::Exchange& exchange);

}  // namespace skep::standby
