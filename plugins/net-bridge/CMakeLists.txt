# The node-local bridge network: needs the SDK, libnl-route and libnftables only.
find_package(nlohmann_json REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(net-bridge driver.cpp networks.cpp address_pool.cpp firewall.cpp forwarding.cpp)
target_include_directories(net-bridge PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(net-bridge PRIVATE skep_sdk_net nlohmann_json::nlohmann_json Threads::Threads)
skep_warnings(net-bridge)
