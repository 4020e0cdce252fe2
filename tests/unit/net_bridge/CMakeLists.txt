# net-bridge without the kernel: what it changes in iptables.
skep_suite(iptables_test iptables_test.cpp ${CMAKE_SOURCE_DIR}/plugins/net-bridge/iptables.cpp
  LINK skep_sdk_net
  TEST unit.net_bridge)
