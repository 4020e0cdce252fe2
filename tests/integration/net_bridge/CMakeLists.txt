# net-bridge against a real kernel, through the daemon's own plugin loader.
add_executable(net_bridge_test net_bridge_test.cpp out_of_memory_test.cpp namespaces.cpp)
target_link_libraries(net_bridge_test PRIVATE skep_drivers skep_json_schema skep_sdk_net skep_test_main)
target_compile_definitions(net_bridge_test PRIVATE
  SKEP_TEST_NET_BRIDGE="$<TARGET_FILE:net-bridge>"
  SKEP_TEST_IPTABLES="${CMAKE_SOURCE_DIR}/out/firewalls/iptables"
  SKEP_TEST_LIBRARIES="/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}")
add_dependencies(net_bridge_test net-bridge)
skep_warnings(net_bridge_test)
add_test(NAME integration.net_bridge COMMAND net_bridge_test)
set_tests_properties(integration.net_bridge PROPERTIES LABELS integration TIMEOUT 300 SKIP_RETURN_CODE 77)
