# The node-local bridge network: needs the SDK, libnl-route, libnftables and libsystemd only.
find_package(nlohmann_json REQUIRED)
find_library(SKEP_SYSTEMD systemd REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(net-bridge driver.cpp networks.cpp address_pool.cpp firewall.cpp
  host_firewalls.cpp input_rules.cpp iptables.cpp)
target_include_directories(net-bridge PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(net-bridge PRIVATE skep_sdk_net nlohmann_json::nlohmann_json Threads::Threads ${SKEP_SYSTEMD})
skep_warnings(net-bridge)
