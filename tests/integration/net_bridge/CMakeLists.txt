# net-bridge against a real kernel, through the daemon's own plugin loader.
skep_suite(net_bridge_test net_bridge_test.cpp out_of_memory_test.cpp namespaces.cpp
  LINK skep_drivers skep_json_schema skep_sdk_net
  DEFINE SKEP_TEST_NET_BRIDGE="$<TARGET_FILE:net-bridge>"
    SKEP_TEST_IPTABLES="${CMAKE_SOURCE_DIR}/out/firewalls/iptables"
    SKEP_TEST_LIBRARIES="/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}"
  NEEDS net-bridge
  TEST integration.net_bridge)
skep_tier_program(endurance net_bridge_test)
set_tests_properties(integration.net_bridge PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77)
skep_tier(endurance integration.net_bridge)
