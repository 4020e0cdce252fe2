// The calls (remote/node_call.hpp) with which the leader has a node carry out a data::Action.
//
// Each is POST /skep/v1/volume-orders/ACTION, takes a VolumeOrder, and ends with a VolumeOutcome:
//
//   describe        says what the node has under the name
//   measure         counts its bytes and files; fails if a standalone container uses it
//   check-receive   says whether `receive` would take `bytes` and `files`
//   send, receive   pack the volume as the stream, and unpack and verify the raw input
//   check-convert, convert, mark, remove   as data::Action says
//
// All are safe to repeat, and only the managers' routine may ask for them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/marks.hpp"
#include "daemon/api/remote/node_call.hpp"

namespace skep::api {

struct VolumeSettings {
  std::string driver{};
  model::Labels options{};
  model::Labels labels{};
};

struct VolumeOrder {
  std::string volume{};
  data::Order order{};
  // The rest is for a copy that the node receives.
  VolumeSettings settings{};
  bool replaces_upload = false;
  uint64_t bytes = 0;
  uint64_t files = 0;
};

struct VolumeOutcome {
  std::string error{};   // empty: it has succeeded
  bool is_busy = false;  // the error may pass soon
  // From `describe`.
  bool exists = false;
  bool is_local = false;
  bool is_spare = false;
  std::string data{};  // the id in its mark
  VolumeSettings settings{};
  // From `measure`.
  uint64_t bytes = 0;
  uint64_t files = 0;
};

// Errors name the node, and are unavailable if it can't be reached.
asio::awaitable<Status> open_order(NodeCall& call, Context& context, model::NodeId node,
                                   std::string action, VolumeOrder order);
// Reads what NodeCall has returned. Errors are printable, and don't name the node: unavailable if the
// connection was lost; busy; otherwise conflict or invalid.
Result<VolumeOutcome> volume_outcome(const Result<std::string>& text);

}  // namespace skep::api
