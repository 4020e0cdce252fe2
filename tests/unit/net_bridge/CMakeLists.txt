# net-bridge without the kernel: what it changes in iptables, and how it reads firewalls.
skep_suite(iptables_test input_rules_test.cpp iptables_test.cpp ${CMAKE_SOURCE_DIR}/plugins/net-bridge/input_rules.cpp
  ${CMAKE_SOURCE_DIR}/plugins/net-bridge/iptables.cpp
  LINK skep_sdk_net
  TEST unit.net_bridge)
