// Converts model values to and from protobuf messages. No other code does this.
//
// `encode` cannot fail and clears the message first. `decode` treats its input as untrusted and
// never crashes: a wrong id length, an unknown enum value or a duplicate map key returns
// ErrorKind::invalid with the field's path ("task: node: an id is 16 bytes, this is 3"). Unknown
// fields are ignored, so data from newer versions stays readable. An absent sub-message decodes to
// zero values, not to the C++ struct's defaults. The caller parses bytes into a message with
// protobuf's ParseFromArray. Any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::proto {
class Cluster;
class Config;
class ConfigSpec;
class Network;
class NetworkSpec;
class Node;
class NodeDescription;
class NodeStatus;
class NodeTrust;
class PortConfig;
class Service;
class ServiceSpec;
class Task;
class TaskSpec;
class TaskStatus;
}  // namespace skep::proto

namespace skep::codec {

void encode(const model::Cluster& from, proto::Cluster* to);
void encode(const model::Node& from, proto::Node* to);
void encode(const model::NodeDescription& from, proto::NodeDescription* to);
void encode(const model::NodeStatus& from, proto::NodeStatus* to);
void encode(const model::NodeTrust& from, proto::NodeTrust* to);
void encode(const model::Service& from, proto::Service* to);
void encode(const model::ServiceSpec& from, proto::ServiceSpec* to);
void encode(const model::TaskSpec& from, proto::TaskSpec* to);
void encode(const model::Task& from, proto::Task* to);
void encode(const model::TaskStatus& from, proto::TaskStatus* to);
void encode(const model::Network& from, proto::Network* to);
void encode(const model::NetworkSpec& from, proto::NetworkSpec* to);
void encode(const model::PortConfig& from, proto::PortConfig* to);
void encode(const model::Config& from, proto::Config* to);
void encode(const model::ConfigSpec& from, proto::ConfigSpec* to);

Result<model::Cluster> decode(const proto::Cluster& from);
Result<model::Node> decode(const proto::Node& from);
Result<model::NodeDescription> decode(const proto::NodeDescription& from);
Result<model::NodeStatus> decode(const proto::NodeStatus& from);
model::NodeTrust decode(const proto::NodeTrust& from);  // cannot fail
Result<model::Service> decode(const proto::Service& from);
Result<model::ServiceSpec> decode(const proto::ServiceSpec& from);
Result<model::TaskSpec> decode(const proto::TaskSpec& from);
Result<model::Task> decode(const proto::Task& from);
Result<model::TaskStatus> decode(const proto::TaskStatus& from);
Result<model::Network> decode(const proto::Network& from);
Result<model::NetworkSpec> decode(const proto::NetworkSpec& from);
Result<model::PortConfig> decode(const proto::PortConfig& from);
Result<model::Config> decode(const proto::Config& from);
Result<model::ConfigSpec> decode(const proto::ConfigSpec& from);

}  // namespace skep::codec
