// Calls a CSI plugin over its Unix socket, and converts between its messages and skep's documents.
//
// Each call has a connection of its own, and nothing is cached. So the plugin may start late,
// restart or be upgraded at any time. Any thread may call these functions; they block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>

#include "csi.pb.h"
#include "skep/cpp/volume.hpp"

namespace skep::volume_csi {

using sdk::Failure;
using sdk::json;

// A map in a CSI message.
using Pairs = google::protobuf::RepeatedPtrField<csi::Pair>;
// These convert a map in both directions.
Pairs pairs_of(const sdk::TextMap& map);
sdk::TextMap map_of(const Pairs& pairs);

// An optional CSI capability: the gRPC method that reports it, and its number in that method's
// reply.
struct Feature {
  const char* method;
  int number;
};
inline constexpr Feature kTopology{"Identity/GetPluginCapabilities", 2};
inline constexpr Feature kAttaching{"Controller/ControllerGetCapabilities", 2};
inline constexpr Feature kSnapshots{"Controller/ControllerGetCapabilities", 5};
inline constexpr Feature kGrowing{"Controller/ControllerGetCapabilities", 9};
inline constexpr Feature kStaging{"Node/NodeGetCapabilities", 1};
inline constexpr Feature kGrowingOnNode{"Node/NodeGetCapabilities", 3};

// A gRPC client for one socket of a CSI plugin. Its methods throw Failure, with UNAVAILABLE if it
// is unknown whether the call took effect.
struct Client {
  std::string socket;
  // For each call. The deadline of skep's operation applies too.
  std::chrono::milliseconds timeout{};

  // Calls a method such as "Node/NodeGetInfo". No error message contains one of the `secrets`.
  template <class Reply = csi::Empty, class Request = csi::Empty>
  Reply call(const std::string& method, Request request = {},
             const sdk::Secrets& secrets = {}) const {
    if constexpr (requires { request.secrets(); })
      *request.mutable_secrets() = pairs_of(secrets.all());
    Reply reply;
    check_reply(reply.ParseFromString(exchange(method, request.SerializeAsString(), secrets)),
                method);
    return reply;
  }
  // Asks the plugin whether it has this feature.
  bool has(const Feature& feature) const;
  // Throws unless a reply of `method` is valid.
  void check_reply(bool is_valid, const std::string& method) const;

 private:
  std::string exchange(const std::string& method, const std::string& request,
                       const sdk::Secrets& secrets) const;
};

// A volume's parsed handle: the saved JSON with everything that CSI calls need to know about the
// volume. The constructor throws INVALID.
struct Handle {
  explicit Handle(const json& document);

  std::string id;  // the plugin's
  Pairs context;
  csi::VolumeCapability capability;
  int64_t formatted_bytes;  // the size of its first file system; 0: unknown
};

}  // namespace skep::volume_csi
