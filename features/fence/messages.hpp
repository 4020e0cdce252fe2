// Duties and reports as JSON: between the leader and a node, in a node's file, and between skepd and its companion.
//
// skepd connects to the companion's socket, and sends one Telling on one line. The companion carries it out, answers with
// a Reply, and closes the connection.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json.hpp>

#include "core/base/result.hpp"
#include "features/fence/rules/duty.hpp"
#include "sdk/os/json.hpp"

template <>
struct nlohmann::adl_serializer<skep::model::Nanoseconds> {
  static void to_json(json& to, skep::model::Nanoseconds time) { to = time.count(); }
  static void from_json(const json& from, skep::model::Nanoseconds& time) {
    time = skep::model::Nanoseconds(from.get<int64_t>());
  }
};
template <>
struct nlohmann::adl_serializer<skep::model::Ipv4> {
  static void to_json(json& to, skep::model::Ipv4 ip) { to = ip.bits; }
  static void from_json(const json& from, skep::model::Ipv4& ip) { from.get_to(ip.bits); }
};
template <class Tag>
struct nlohmann::adl_serializer<skep::model::Id<Tag>> {
  static void to_json(json& to, skep::model::Id<Tag> id) { to = {id.bits.high, id.bits.low}; }
  static void from_json(const json& from, skep::model::Id<Tag>& id) {
    id = {{from.at(0).get<uint64_t>(), from.at(1).get<uint64_t>()}};
  }
};

namespace skep::fence {

inline constexpr size_t kMessageBytesMax = 1 << 20;

struct Telling {
  Duty duty{};
  // The network namespaces that are behind its gate, besides those of earlier tellings; or its task's container.
  std::vector<std::string> namespaces{};
  std::string container{};
  bool has_process = false;  // that container
};

struct Reply {
  Report report{};
  std::string program{};                   // the os::file_identity() of the companion's file
  int64_t started_at = 0;                  // tells it from the next companion
  std::vector<model::FenceId> stopping{};  // all whose containers it has stopped
};

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Duty, id, step, key, lease, witnesses, volumes,
                                                task, is_trial)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Report, step, silence, holds, unheard, is_settled,
                                                has_lease, problem)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Telling, duty, namespaces, container, has_process)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Reply, report, program, started_at, stopping)

inline std::string encode(const nlohmann::json& message) {
  return message.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// Errors: invalid.
template <class T>
Result<T> decode(std::string_view text) {
  try {
    return parse_json(text).get<T>();
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "a message about a fence is malformed");
  }
}

}  // namespace skep::fence
