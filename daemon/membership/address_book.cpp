// Reads and writes the node's and the managers' addresses in membership.json, and picks defaults.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/address_book.hpp"

#include <cerrno>
#include <nlohmann/json.hpp>

#include "daemon/base/log.hpp"
#include "daemon/membership/advertise.hpp"
#include "daemon/membership/spare_file.hpp"
#include "daemon/transport/address.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::membership {

namespace {

using json = nlohmann::json;

std::vector<agent::ManagerAddress> managers_in(const json& list) {
  std::vector<agent::ManagerAddress> managers;
  for (const json& entry : list) {
    managers.push_back({model::NodeId::parse(entry.value("node", "")).value_or(model::NodeId{}),
                        entry.value("address", "")});
  }
  return managers;
}

json list_of_managers(const std::vector<agent::ManagerAddress>& managers) {
  json list = json::array();
  for (const agent::ManagerAddress& manager : managers)
    list.push_back(
        {{"node", manager.node ? manager.node.str() : ""}, {"address", manager.address}});
  return list;
}

// Throws json::exception if a field has the wrong type.
MembershipFile membership_of(const json& document) {
  MembershipFile membership;
  membership.listen_address = document.value("listen", "");
  membership.advertise_address = document.value("advertise", "");
  membership.data_path_address = document.value("data_path", "");
  membership.interfaces = document.value("interfaces", membership.interfaces);
  membership.generation = {document.value("generation", uint64_t{0})};
  membership.spread = std::chrono::milliseconds(document.value("spread_ms", uint16_t{0}));
  membership.metrics_port = document.value("metrics_port", uint16_t{0});
  membership.metrics_digest = document.value("metrics_digest", "");
  membership.managers = managers_in(document.value("managers", json::array()));
  membership.former_managers = managers_in(document.value("former_managers", json::array()));
  return membership;
}

}  // namespace

Status save_membership(const std::filesystem::path& file, const MembershipFile& membership) {
  json document = {
      {"listen", membership.listen_address},       {"advertise", membership.advertise_address},
      {"data_path", membership.data_path_address}, {"interfaces", membership.interfaces},
      {"generation", membership.generation.value}, {"spread_ms", membership.spread.count()},
      {"metrics_port", membership.metrics_port},   {"metrics_digest", membership.metrics_digest}};
  document["managers"] = list_of_managers(membership.managers);
  document["former_managers"] = list_of_managers(membership.former_managers);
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

// Returns the address at which a manager's own agent reaches it: the listen address, with a
// wildcard host replaced by loopback.
std::string own_address(const std::string& listen_address) {
  auto place = transport::parse_host_port(listen_address);
  if (!place) return "127.0.0.1:" + std::to_string(transport::kNodePort);
  if (place->host == "0.0.0.0") place->host = "127.0.0.1";
  if (place->host == "::") place->host = "::1";
  return place->str();
}

Result<MembershipFile> first_manager_addresses(const std::string& listen_address,
                                               const std::string& advertise_address,
                                               const std::string& data_path_address) {
  const std::string listen = listen_address.empty() ? "0.0.0.0" : listen_address;
  SKEP_TRY_ASSIGN(const transport::HostPort listen_at, transport::parse_host_port(listen));
  SKEP_TRY_ASSIGN(const std::string address, choose_advertise_address(advertise_address));
  MembershipFile addresses;
  addresses.listen_address = listen_at.str();
  addresses.advertise_address = transport::HostPort{address, listen_at.port}.str();
  SKEP_TRY_ASSIGN(addresses.data_path_address,
                  choose_data_path_address(data_path_address, address));
  return addresses;
}

Result<std::optional<MembershipFile>> AddressBook::read() const {
  disk_.drain();
  restore_from_spare(path_);
  SKEP_TRY_ASSIGN(std::optional<MembershipFile> addresses, load_membership(path_));
  if (addresses) update_spare(path_);
  return addresses;
}

Status AddressBook::write(const MembershipFile& addresses) {
  SKEP_TRY(save_membership(path_, addresses));
  written_generation_ = addresses.generation.value;
  update_spare(path_);
  return {};
}

void AddressBook::save_soon() {
  const Status saved = disk_.submit(std::bind_front(&AddressBook::write, this, current_));
  if (!saved) base::log_warning("node", "saving the addresses: " + saved.error().message);
}

Status AddressBook::save_generation(raft::Generation generation) {
  current_.generation = generation;
  if (written_generation_ != generation.value && !disk_.is_behind()) save_soon();
  if (written_generation_ == generation.value) return {};
  return fail(ErrorKind::unavailable, "the managers' new generation isn't saved yet");
}

void AddressBook::remove() {
  disk_.drain();
  remove_spare(path_);
  std::error_code error;
  std::filesystem::remove(path_, error);
  if (error) base::log_error("node", path_ + ": " + error.message());
}

void AddressBook::note() {
  const auto before = current_.interfaces;
  const Status noted = note_interfaces(current_);
  if (noted && current_.interfaces != before) save_soon();
  if (!noted) base::log_warning("node", "noting this node's interfaces: " + noted.error().message);
}

bool AddressBook::follow() {
  const std::string before = current_.advertise_address;
  if (!follow_interfaces(current_, successor_of)) return false;
  for (agent::ManagerAddress& manager : current_.managers) {
    if (manager.address == before) manager.address = current_.advertise_address;
  }
  for (const auto& [address, interface] : current_.interfaces)
    base::log_info("node", "this node's address on " + interface + " is now " + address);
  save_soon();
  return true;
}

Status AddressBook::commit(MembershipFile addresses) {
  disk_.drain();
  SKEP_TRY(write(addresses));
  set(std::move(addresses));
  return {};
}

}  // namespace skep::membership
