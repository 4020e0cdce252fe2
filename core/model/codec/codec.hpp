// Converts model values to and from protobuf messages. No other code does this.
//
// Each type in the list below has three functions, which follow from its field table (tables.cpp):
//
//   encode(value, &message)  cannot fail, and clears the message first.
//   decode(message)          treats its input as untrusted and never crashes. A wrong id length, an
//                            unknown enum value or a duplicate map key returns ErrorKind::invalid
//                            with the field's path ("task: node: an id is 16 bytes, this is 3").
//   heap_bytes(value)        the memory of its strings, lists and maps. It counts sizes, not
//                            capacities, so all managers get the same number.
//
// Unknown fields are ignored, so data from newer versions stays readable. An absent sub-message
// decodes to zero values, not to the C++ struct's defaults. The caller parses bytes into a message
// with protobuf's ParseFromArray. Any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/certificate.hpp"
#include "core/model/cluster_volume.hpp"
#include "core/model/data.hpp"
#include "core/model/fence.hpp"
#include "core/model/objects.hpp"
#include "core/model/stack.hpp"
#include "core/model/standby.hpp"
#include "core/rules/files.hpp"

// The types that have public codec functions, as X(struct and message name, name in error texts).
#define SKEP_ENCODED_TYPES(X)            \
  SKEP_FILE_KINDS(X)                     \
  X(AddressChange, "address change")     \
  X(Backups, "backups")                  \
  X(Certificate, "certificate")          \
  X(Cidr, "subnet")                      \
  X(Cluster, "cluster")                  \
  X(ClusterVolume, "volume")             \
  X(Fence, "fence")                      \
  X(FenceChange, "fence change")         \
  X(FileSpec, "spec")                    \
  X(HttpsChange, "HTTPS change")         \
  X(Issuer, "issuer")                    \
  X(ImageCheck, "image check")           \
  X(Network, "network")                  \
  X(StoredImage, "image")                \
  X(NetworkAddress, "address")           \
  X(NetworkSpec, "network")              \
  X(Node, "node")                        \
  X(NodeDescription, "description")      \
  X(NodeStatus, "status")                \
  X(NodeTrust, "trust")                  \
  X(Notifications, "notifications")      \
  X(OperationChange, "operation change") \
  X(OverlayEndpoint, "overlay endpoint") \
  X(PluginChange, "plugin change")       \
  X(PluginOrder, "plugin order")         \
  X(Port, "port")                        \
  X(PortConfig, "port")                  \
  X(RemovedNode, "removed node")         \
  X(Service, "service")                  \
  X(ServiceSpec, "service spec")         \
  X(StackChange, "stack change")         \
  X(StackRevision, "revision")           \
  X(Standby, "standby")                  \
  X(StandbyChange, "standby change")     \
  X(Task, "task")                        \
  X(TaskSpec, "task spec")               \
  X(TaskStatus, "status")                \
  X(User, "user")                        \
  X(VolumeChange, "volume change")       \
  X(VolumeClaim, "volume claim")         \
  X(VolumeDriverConfig, "volume driver") \
  X(Operation, "operation")              \
  X(VolumeNews, "volume news")           \
  X(Data, "data")                        \
  X(VolumeReport, "volume report")

#define SKEP_DECLARE_CODEC(Type, name)                   \
  namespace skep::proto {                                \
  class Type;                                            \
  }                                                      \
  namespace skep::codec {                                \
  void encode(const model::Type& from, proto::Type* to); \
  Result<model::Type> decode(const proto::Type& from);   \
  size_t heap_bytes(const model::Type& value);           \
  }
SKEP_ENCODED_TYPES(SKEP_DECLARE_CODEC)
#undef SKEP_DECLARE_CODEC
