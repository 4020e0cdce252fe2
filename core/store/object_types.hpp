// The single list of the object types that the store keeps as rows.
//
// State, Store, Draft and the codecs are generated from `ObjectTypes`. They have type-specific code
// only for extra indexes (tasks by service, slot and node). A new type needs a struct and an id
// (core/model), a message and a field table (core/model/codec), a field in `Change` and a number in
// `RowKind` (transaction.proto), and here a Kind, an `ObjectType<T>` and an entry in the list. It
// also needs a feature level (core/model/feature_level.hpp), because an older manager can't read
// the new rows.
//
// Service specs are not in the list: they have no id, and live as long as a service or task refers
// to them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <tuple>
#include <type_traits>

#include "core/model/certificate.hpp"
#include "core/model/cluster_volume.hpp"
#include "core/model/data.hpp"
#include "core/model/fence.hpp"
#include "core/model/objects.hpp"
#include "core/model/operation.hpp"
#include "core/model/stack.hpp"
#include "core/model/standby.hpp"

namespace skep::proto {
class Certificate;
class Cluster;
class ClusterVolume;
class Config;
class Fence;
class Network;
class Node;
class RemovedNode;
class Secret;
class Service;
class StackRevision;
class Standby;
class Task;
class VolumeClaim;
class Operation;
class Data;
}  // namespace skep::proto

namespace skep::store {

// The tables of the store. The numbers are those of RowKind in transaction.proto.
enum class Kind : uint8_t {
  cluster = 1,
  node = 2,
  service = 3,
  task = 4,
  network = 5,
  spec = 6,
  config = 7,
  secret = 8,
  volume_claim = 9,
  volume = 10,
  operation = 11,
  stack_revision = 12,
  removed_node = 13,
  certificate = 14,
  data = 15,
  standby = 16,
  fence = 17,
};

// The traits of an object type T:
//   kKind            its table
//   Message          its protobuf message, by which its field in a transaction is found
//   name(row)        only for types with unique names: the lookup key
//   same_spec(a, b)  only for types whose updates must supply the row's version: whether two states
//                    of one row look the same to clients
template <class T>
struct ObjectType;

template <Kind kTable, class Proto>
struct StoredAs {
  static constexpr Kind kKind = kTable;
  using Message = Proto;
};

template <>
struct ObjectType<model::Cluster> : StoredAs<Kind::cluster, proto::Cluster> {
  // Whether an update based on version `a` of the row is still valid for `b`. The CA, join tokens
  // and unlock key count too, since an update computes their new values from the ones it has read.
  static bool same_spec(const model::Cluster& a, const model::Cluster& b) {
    const auto seen = [](const model::Cluster& c) {
      return std::tie(c.spec, c.ca_certificate_pem, c.root_rotation, c.worker_token,
                      c.manager_token, c.unlock_key);
    };
    return seen(a) == seen(b);
  }
};

template <>
struct ObjectType<model::Network> : StoredAs<Kind::network, proto::Network> {
  static const std::string& name(const model::Network& row) { return row.spec.name; }
};

template <class File>
struct FileObjectType {
  static const std::string& name(const File& row) { return row.spec.name; }
  static bool same_spec(const File& a, const File& b) { return a.spec == b.spec; }
};

template <>
struct ObjectType<model::Config> : FileObjectType<model::Config>,
                                   StoredAs<Kind::config, proto::Config> {};

template <>
struct ObjectType<model::Secret> : FileObjectType<model::Secret>,
                                   StoredAs<Kind::secret, proto::Secret> {};

template <>
struct ObjectType<model::Node> : StoredAs<Kind::node, proto::Node> {
  static bool same_spec(const model::Node& a, const model::Node& b) { return a.spec == b.spec; }
};

template <>
struct ObjectType<model::Service> : StoredAs<Kind::service, proto::Service> {
  static const std::string& name(const model::Service& row) { return row.name; }
  static bool same_spec(const model::Service& a, const model::Service& b) {
    // A scheduled run that begins must not make a client's update fail as "out of sequence".
    return a.spec_version - (a.job ? a.job->runs : 0) == b.spec_version - (b.job ? b.job->runs : 0);
  }
};

template <>
struct ObjectType<model::Task> : StoredAs<Kind::task, proto::Task> {};

template <>
struct ObjectType<model::VolumeClaim> : StoredAs<Kind::volume_claim, proto::VolumeClaim> {};

template <>
struct ObjectType<model::Data> : StoredAs<Kind::data, proto::Data> {};

template <>
struct ObjectType<model::Standby> : StoredAs<Kind::standby, proto::Standby> {};

template <>
struct ObjectType<model::Fence> : StoredAs<Kind::fence, proto::Fence> {};

template <>
struct ObjectType<model::ClusterVolume> : StoredAs<Kind::volume, proto::ClusterVolume> {
  static const std::string& name(const model::ClusterVolume& row) { return row.spec.name; }
  static bool same_spec(const model::ClusterVolume& a, const model::ClusterVolume& b) {
    return a.spec == b.spec;
  }
};

template <>
struct ObjectType<model::Operation> : StoredAs<Kind::operation, proto::Operation> {};

template <>
struct ObjectType<model::StackRevision> : StoredAs<Kind::stack_revision, proto::StackRevision> {};

template <>
struct ObjectType<model::RemovedNode> : StoredAs<Kind::removed_node, proto::RemovedNode> {};

template <>
struct ObjectType<model::Certificate> : StoredAs<Kind::certificate, proto::Certificate> {};

template <class... T>
struct ObjectTypeList {};

// All object types, in the order in which a transaction writes their rows: a type comes after the
// types that it refers to. Rows are erased in reverse order.
using ObjectTypes =
    ObjectTypeList<model::Cluster, model::Network, model::Config, model::Secret, model::Certificate,
                   model::Node, model::RemovedNode, model::Service, model::StackRevision,
                   model::Data, model::VolumeClaim, model::Operation, model::Standby,
                   model::ClusterVolume, model::Task, model::Fence>;

template <class T>
using IdOf = decltype(T::id);

template <class T>
concept Named = requires(const T& row) {
  { ObjectType<T>::name(row) } -> std::same_as<const std::string&>;
};

template <class T>
concept HasSpec = requires(const T& row) {
  { ObjectType<T>::same_spec(row, row) } -> std::same_as<bool>;
};

// each_object_type([&]<class T>() { ... }) runs once for every object type, in list order.
template <class Visit, class... T>
void each_object_type(ObjectTypeList<T...>, Visit& visit) {
  (visit.template operator()<T>(), ...);
}
template <class Visit>
void each_object_type(Visit visit) {
  each_object_type(ObjectTypes(), visit);
}

namespace detail {
template <class Id, class T>
struct HasId : std::is_same<Id, IdOf<T>> {
  using Type = T;
};
template <class Id, class... T>
typename std::disjunction<HasId<Id, T>...>::Type object_type_with(ObjectTypeList<T...>);
}  // namespace detail

// The object type for an id type: ObjectTypeOf<model::TaskId> is model::Task.
template <class Id>
using ObjectTypeOf = decltype(detail::object_type_with<Id>(ObjectTypes()));

namespace detail {
template <template <class...> class All, template <class> class Each, class ObjectTypes,
          class... More>
struct OfEach;
template <template <class...> class All, template <class> class Each, class... T, class... More>
struct OfEach<All, Each, ObjectTypeList<T...>, More...> {
  using Type = All<Each<T>..., More...>;
};
}  // namespace detail

// Wraps every stored object type in `Each`, and passes the results and `More` to `All`. For the
// object types A and B, this gives All<Each<A>, Each<B>, More...>.
template <template <class...> class All, template <class> class Each, class... More>
using OfEachObjectType = typename detail::OfEach<All, Each, ObjectTypes, More...>::Type;

}  // namespace skep::store
