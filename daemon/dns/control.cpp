// Encodes and decodes the control protocol of skep-dns. A command is the array [verb, fields]; a
// status is an object that is empty on success.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/control.hpp"

#include <array>
#include <nlohmann/json.hpp>

#include "sdk/os/json.hpp"

template <>
struct nlohmann::adl_serializer<skep::model::Ipv4> {
  static void to_json(json& out, skep::model::Ipv4 address) { out = address.bits; }
  static void from_json(const json& in, skep::model::Ipv4& address) { in.get_to(address.bits); }
};

namespace skep::dns {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Record, key, address, names, stack, idle, reserved,
                                                hostname, is_standalone)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(ZoneChange, zone, name, full, upsert, remove, more)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(RemoveZone, zone)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Client, task, netns, zones, stack, upstreams,
                                                confined, links)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Detach, task)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(KeepOnly, zones, tasks)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(CheckTask, task)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(CheckNames, digest)

namespace {

using nlohmann::json;

// The commands' names on the wire, in the order of the Command variant's alternatives.
constexpr std::array kVerbs = {"change",    "remove_zone", "attach",     "detach",
                               "keep_only", "check_task",  "check_names"};
static_assert(kVerbs.size() == std::variant_size_v<Command>);

std::string as_line(const json& value) {
  return value.dump(-1, ' ', /*ensure_ascii=*/false, json::error_handler_t::replace) + "\n";
}

template <size_t index = 0>
Result<Command> command_of(const std::string& verb, const json& fields) {
  if constexpr (index == kVerbs.size()) {
    return fail(ErrorKind::invalid, "unknown command " + verb);
  } else {
    if (verb != kVerbs[index]) return command_of<index + 1>(verb, fields);
    return fields.get<std::variant_alternative_t<index, Command>>();
  }
}

}  // namespace

std::string encode_command(const Command& command) {
  json fields = std::visit([](const auto& one) { return json(one); }, command);
  return as_line(json::array({kVerbs[command.index()], std::move(fields)}));
}

Result<Command> decode_command(std::string_view line) {
  try {
    const json parsed = parse_json(line);
    return command_of(parsed.at(0).get<std::string>(), parsed.at(1));
  } catch (const json::exception& error) {
    return fail(ErrorKind::invalid, error.what());
  }
}

std::string encode_status(const Status& status) {
  json fields = json::object();
  if (!status) fields["error"] = status.error().message;
  return as_line(fields);
}

Status decode_status(std::string_view line) {
  try {
    const json parsed = parse_json(line);
    if (parsed.is_discarded())
      return fail(ErrorKind::invalid, "the answer of skep-dns " + why_discarded(line));
    if (!parsed.contains("error")) return {};
    return fail(ErrorKind::internal, "skep-dns: " + parsed.at("error").get<std::string>());
  } catch (const json::exception& error) {
    return fail(ErrorKind::invalid, error.what());
  }
}

}  // namespace skep::dns
