# net-bridge against a real kernel, through the daemon's own plugin loader.
skep_suite(net_bridge_test net_bridge_test.cpp out_of_memory_test.cpp namespaces.cpp
  LINK skep_drivers skep_json_schema skep_sdk_net
  DEFINE SKEP_TEST_NET_BRIDGE="$<TARGET_FILE:net-bridge>"
    SKEP_TEST_IPTABLES="${CMAKE_SOURCE_DIR}/out/firewalls/iptables"
    SKEP_TEST_LIBRARIES="/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}"
  NEEDS net-bridge)
skep_endurance_program(net_bridge_test)
