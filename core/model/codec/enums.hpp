// Maps the model's enumerators to the protobuf values with which they are stored and sent. Only
// tables.cpp includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/cluster_volume.hpp"
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/fields.hpp"
#include "core/model/codec/network.pb.h"
#include "core/model/codec/node.pb.h"
#include "core/model/codec/service.pb.h"
#include "core/model/codec/task.pb.h"
#include "core/model/data.hpp"
#include "core/model/fence.hpp"
#include "core/model/standby.hpp"

namespace skep::codec {

template <>
inline constexpr EnumTable<model::NetworkScope, proto::NetworkScope, 2>
    kValues<model::NetworkScope> = {{
        {model::NetworkScope::global, proto::NETWORK_SCOPE_GLOBAL},
        {model::NetworkScope::swarm, proto::NETWORK_SCOPE_SWARM},
    }};
template <>
inline constexpr EnumTable<model::PortProtocol, proto::PortProtocol, 2>
    kValues<model::PortProtocol> = {{
        {model::PortProtocol::tcp, proto::PORT_PROTOCOL_TCP},
        {model::PortProtocol::udp, proto::PORT_PROTOCOL_UDP},
    }};
template <>
inline constexpr EnumTable<model::PublishMode, proto::PublishMode, 2> kValues<model::PublishMode> =
    {{
        {model::PublishMode::ingress, proto::PUBLISH_MODE_INGRESS},
        {model::PublishMode::host, proto::PUBLISH_MODE_HOST},
    }};
template <>
inline constexpr EnumTable<model::Role, proto::Role, 3> kValues<model::Role> = {{
    {model::Role::read, proto::ROLE_READ},
    {model::Role::deploy, proto::ROLE_DEPLOY},
    {model::Role::admin, proto::ROLE_ADMIN},
}};
template <>
inline constexpr EnumTable<model::NodeRole, proto::NodeRole, 2> kValues<model::NodeRole> = {{
    {model::NodeRole::worker, proto::NODE_ROLE_WORKER},
    {model::NodeRole::manager, proto::NODE_ROLE_MANAGER},
}};
template <>
inline constexpr EnumTable<model::NodeAvailability, proto::NodeAvailability, 3>
    kValues<model::NodeAvailability> = {{
        {model::NodeAvailability::active, proto::NODE_AVAILABILITY_ACTIVE},
        {model::NodeAvailability::pause, proto::NODE_AVAILABILITY_PAUSE},
        {model::NodeAvailability::drain, proto::NODE_AVAILABILITY_DRAIN},
    }};
template <>
inline constexpr EnumTable<model::NodeState, proto::NodeState, 4> kValues<model::NodeState> = {{
    {model::NodeState::unknown, proto::NODE_STATE_UNKNOWN},
    {model::NodeState::down, proto::NODE_STATE_DOWN},
    {model::NodeState::ready, proto::NODE_STATE_READY},
    {model::NodeState::disconnected, proto::NODE_STATE_DISCONNECTED},
}};
template <>
inline constexpr EnumTable<model::Reachability, proto::Reachability, 3>
    kValues<model::Reachability> = {{
        {model::Reachability::unknown, proto::REACHABILITY_UNKNOWN},
        {model::Reachability::unreachable, proto::REACHABILITY_UNREACHABLE},
        {model::Reachability::reachable, proto::REACHABILITY_REACHABLE},
    }};
template <>
inline constexpr EnumTable<model::RestartCondition, proto::RestartCondition, 3>
    kValues<model::RestartCondition> = {{
        {model::RestartCondition::none, proto::RESTART_CONDITION_NONE},
        {model::RestartCondition::on_failure, proto::RESTART_CONDITION_ON_FAILURE},
        {model::RestartCondition::any, proto::RESTART_CONDITION_ANY},
    }};
template <>
inline constexpr EnumTable<model::UpdateFailureAction, proto::UpdateFailureAction, 3>
    kValues<model::UpdateFailureAction> = {{
        {model::UpdateFailureAction::pause, proto::UPDATE_FAILURE_ACTION_PAUSE},
        {model::UpdateFailureAction::proceed, proto::UPDATE_FAILURE_ACTION_PROCEED},
        {model::UpdateFailureAction::rollback, proto::UPDATE_FAILURE_ACTION_ROLLBACK},
    }};
template <>
inline constexpr EnumTable<model::UpdateOrder, proto::UpdateOrder, 2> kValues<model::UpdateOrder> =
    {{
        {model::UpdateOrder::stop_first, proto::UPDATE_ORDER_STOP_FIRST},
        {model::UpdateOrder::start_first, proto::UPDATE_ORDER_START_FIRST},
    }};
template <>
inline constexpr EnumTable<model::MountType, proto::MountType, 4> kValues<model::MountType> = {{
    {model::MountType::bind, proto::MOUNT_TYPE_BIND},
    {model::MountType::volume, proto::MOUNT_TYPE_VOLUME},
    {model::MountType::tmpfs, proto::MOUNT_TYPE_TMPFS},
    {model::MountType::cluster, proto::MOUNT_TYPE_CLUSTER},
}};
template <>
inline constexpr EnumTable<model::EndpointMode, proto::EndpointMode, 2>
    kValues<model::EndpointMode> = {{
        {model::EndpointMode::vip, proto::ENDPOINT_MODE_VIP},
        {model::EndpointMode::dnsrr, proto::ENDPOINT_MODE_DNSRR},
    }};
template <>
inline constexpr EnumTable<model::SeccompMode, proto::SeccompMode, 4> kValues<model::SeccompMode> =
    {{
        {model::SeccompMode::unset, proto::SECCOMP_MODE_UNSET},
        {model::SeccompMode::builtin, proto::SECCOMP_MODE_BUILTIN},
        {model::SeccompMode::unconfined, proto::SECCOMP_MODE_UNCONFINED},
        {model::SeccompMode::custom, proto::SECCOMP_MODE_CUSTOM},
    }};
template <>
inline constexpr EnumTable<model::AppArmorMode, proto::AppArmorMode, 3>
    kValues<model::AppArmorMode> = {{
        {model::AppArmorMode::unset, proto::APP_ARMOR_MODE_UNSET},
        {model::AppArmorMode::builtin, proto::APP_ARMOR_MODE_BUILTIN},
        {model::AppArmorMode::disabled, proto::APP_ARMOR_MODE_DISABLED},
    }};
template <>
inline constexpr EnumTable<model::TaskState, proto::TaskState, 14> kValues<model::TaskState> = {{
    {model::TaskState::fresh, proto::TASK_STATE_NEW},
    {model::TaskState::pending, proto::TASK_STATE_PENDING},
    {model::TaskState::assigned, proto::TASK_STATE_ASSIGNED},
    {model::TaskState::accepted, proto::TASK_STATE_ACCEPTED},
    {model::TaskState::preparing, proto::TASK_STATE_PREPARING},
    {model::TaskState::ready, proto::TASK_STATE_READY},
    {model::TaskState::starting, proto::TASK_STATE_STARTING},
    {model::TaskState::running, proto::TASK_STATE_RUNNING},
    {model::TaskState::complete, proto::TASK_STATE_COMPLETE},
    {model::TaskState::shutdown, proto::TASK_STATE_SHUTDOWN},
    {model::TaskState::failed, proto::TASK_STATE_FAILED},
    {model::TaskState::rejected, proto::TASK_STATE_REJECTED},
    {model::TaskState::remove, proto::TASK_STATE_REMOVE},
    {model::TaskState::orphaned, proto::TASK_STATE_ORPHANED},
}};

// The highest valid value of each enum that is stored as a plain integer. The values index arrays
// of names, so decoding must reject a higher one.
template <>
inline constexpr model::Rollout::Kind kLast<model::Rollout::Kind> = model::Rollout::Kind::rebalance;
template <>
inline constexpr model::Rollout::Phase kLast<model::Rollout::Phase> =
    model::Rollout::Phase::abandoned;
template <>
inline constexpr model::Dependency::Condition kLast<model::Dependency::Condition> =
    model::Dependency::Condition::completed;
template <>
inline constexpr model::DependencyWait::Reason kLast<model::DependencyWait::Reason> =
    model::DependencyWait::Reason::rolled_back;
template <>
inline constexpr model::VolumeScope kLast<model::VolumeScope>{model::kVolumeScopes.size() - 1};
template <>
inline constexpr model::VolumeSharing kLast<model::VolumeSharing>{model::kVolumeSharings.size() -
                                                                  1};
template <>
inline constexpr model::AttachmentState kLast<model::AttachmentState>{
    model::kAttachmentStates.size() - 1};
template <>
inline constexpr model::StorageState kLast<model::StorageState>{model::kStorageStates.size() - 1};
template <>
inline constexpr model::Data::State kLast<model::Data::State> = model::Data::State::removed;
template <>
inline constexpr model::DataCopy::State kLast<model::DataCopy::State> =
    model::DataCopy::State::spare;
template <>
inline constexpr model::Operation::Kind kLast<model::Operation::Kind> =
    model::Operation::Kind::remove;
template <>
inline constexpr model::Operation::Step kLast<model::Operation::Step> =
    model::Operation::Step::ended;
template <>
inline constexpr model::OperationChange::Kind kLast<model::OperationChange::Kind> =
    model::OperationChange::Kind::call_off;
template <>
inline constexpr model::VolumeNews::Kind kLast<model::VolumeNews::Kind> =
    model::VolumeNews::Kind::removed;
template <>
inline constexpr model::StandbyFailure::Kind kLast<model::StandbyFailure::Kind> =
    model::StandbyFailure::Kind::lacks_base;
template <>
inline constexpr model::StandbyChange::Kind kLast<model::StandbyChange::Kind> =
    model::StandbyChange::Kind::dismiss;
template <>
inline constexpr model::StandbyChange::Job kLast<model::StandbyChange::Job> =
    model::StandbyChange::Job::release;
template <>
inline constexpr model::Fence::Phase kLast<model::Fence::Phase> = model::Fence::Phase::over;

}  // namespace skep::codec
