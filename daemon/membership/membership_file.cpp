// Reads membership.json as JSON and writes it atomically.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/membership_file.hpp"

#include <cerrno>
#include <nlohmann/json.hpp>

#include "sdk/os/fail.hpp"
#include "sdk/os/files.hpp"

namespace skep::membership {
namespace {

using json = nlohmann::json;

// Throws json::exception if a field has the wrong type.
MembershipFile membership_of(const json& document) {
  MembershipFile membership;
  membership.listen_address = document.value("listen", "");
  membership.advertise_address = document.value("advertise", "");
  membership.data_path_address = document.value("data_path", "");
  membership.interfaces = document.value("interfaces", membership.interfaces);
  membership.generation = {document.value("generation", uint64_t{0})};
  membership.spread = std::chrono::milliseconds(document.value("spread_ms", uint16_t{0}));
  for (const json& entry : document.value("managers", json::array())) {
    agent::ManagerAddress manager;
    manager.address = entry.value("address", "");
    manager.node = model::NodeId::parse(entry.value("node", "")).value_or(model::NodeId{});
    membership.managers.push_back(std::move(manager));
  }
  return membership;
}

}  // namespace

Status save_membership(const std::filesystem::path& file, const MembershipFile& membership) {
  json document = {{"listen", membership.listen_address},
                   {"advertise", membership.advertise_address},
                   {"data_path", membership.data_path_address},
                   {"interfaces", membership.interfaces},
                   {"generation", membership.generation.value},
                   {"spread_ms", membership.spread.count()},
                   {"managers", json::array()}};
  for (const agent::ManagerAddress& manager : membership.managers) {
    document["managers"].push_back(
        {{"node", manager.node ? manager.node.str() : ""}, {"address", manager.address}});
  }
  // The file must survive a power loss: skepd won't start with a certificate but without this file.
  return or_error(ErrorKind::internal, os::replace_file(file, document.dump(2) + "\n"));
}

Result<std::optional<MembershipFile>> load_membership(const std::filesystem::path& file) {
  // Only a missing file means "no cluster". A disk error must not make a node forget its cluster.
  const os::Result<std::string> text = os::read_file(file);
  if (!text && text.error().number == ENOENT) return std::nullopt;
  if (!text) return fail(text.error());
  const json document = json::parse(*text, nullptr, false);
  if (!document.is_object()) return fail(ErrorKind::internal, file.string() + " is not JSON");
  try {
    return membership_of(document);
  } catch (const json::exception& wrong) {
    return fail(ErrorKind::internal,
                file.string() + " does not hold what it should: " + wrong.what());
  }
}

}  // namespace skep::membership
