// Chooses a manager's default addresses, and reads and saves the address book.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/address_book.hpp"

#include "daemon/base/log.hpp"
#include "daemon/membership/advertise.hpp"
#include "daemon/membership/spare_file.hpp"
#include "daemon/transport/address.hpp"

namespace skep::membership {

// The address at which this manager's own agent reaches it: loopback if it listens there, otherwise
// its listen address.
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
  restore_from_spare(path_);
  SKEP_TRY_ASSIGN(std::optional<MembershipFile> addresses, load_membership(path_));
  if (addresses) update_spare(path_);
  return addresses;
}

Status AddressBook::write(const MembershipFile& addresses) const {
  SKEP_TRY(save_membership(path_, addresses));
  update_spare(path_);
  return {};
}

void AddressBook::remove() const {
  remove_spare(path_);
  std::error_code error;
  std::filesystem::remove(path_, error);
  if (error) base::log_error("node", path_ + ": " + error.message());
}

void AddressBook::note() {
  const auto before = current_.interfaces;
  Status noted = note_interfaces(current_);
  if (noted && current_.interfaces != before) noted = save();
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
  const Status saved = save();
  if (!saved) base::log_warning("node", "saving this node's address: " + saved.error().message);
  return true;
}

Status AddressBook::commit(MembershipFile addresses) {
  SKEP_TRY(write(addresses));
  set(std::move(addresses));
  return {};
}

}  // namespace skep::membership
