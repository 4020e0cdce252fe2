// Tests the choice of a data path address, and how a node's addresses follow their interfaces.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/advertise.hpp"

#include <catch2/catch.hpp>

namespace skep::membership {
namespace {

TEST_CASE(
    "the data path address is the one asked for, or else an advertised one that others can use") {
  CHECK(choose_data_path_address("192.0.2.7", "192.0.2.1").value() == "192.0.2.7");
  CHECK(choose_data_path_address("", "192.0.2.1:2377").value() == "192.0.2.1");
  for (const char* advertised : {"", "127.0.0.1", "2001:db8::1", "[2001:db8::1]:2377"})
    CHECK(choose_data_path_address("", advertised).value().empty());
  for (const char* wrong : {"192.0.2.7:4789", "0.0.0.0", "127.0.0.1", "2001:db8::1", "no-such0"})
    CHECK(choose_data_path_address(wrong, "").error().kind == ErrorKind::invalid);
}

TEST_CASE("an address that has left its interface is replaced wherever it was used, and no other") {
  MembershipFile file;
  file.listen_address = "10.0.0.1:2377";
  file.advertise_address = "10.0.0.1:5000";
  file.data_path_address = "10.0.0.11";
  file.interfaces = {{"10.0.0.1", "eth0"}, {"10.0.0.11", "eth1"}};
  const auto successor = [](const std::string& address, const std::string& interface) {
    return std::string(address == "10.0.0.1" && interface == "eth0" ? "10.0.0.200" : "");
  };
  CHECK(follow_interfaces(file, successor));
  CHECK(file.listen_address == "10.0.0.200:2377");
  CHECK(file.advertise_address == "10.0.0.200:5000");
  CHECK(file.data_path_address == "10.0.0.11");
  CHECK(file.interfaces.at("10.0.0.200") == "eth0");
  CHECK_FALSE(follow_interfaces(file, successor));
}

TEST_CASE("an address has a successor only if it is gone and its interface has another") {
  CHECK(successor_of("192.0.2.77", "lo") == "127.0.0.1");
  CHECK(successor_of("127.0.0.2", "lo").empty());
  CHECK(successor_of("192.0.2.77", "no-such0").empty());
}

}  // namespace
}  // namespace skep::membership
