# net-bridge without the kernel: what it changes in iptables.
add_executable(iptables_test iptables_test.cpp ${CMAKE_SOURCE_DIR}/plugins/net-bridge/iptables.cpp)
target_link_libraries(iptables_test PRIVATE skep_sdk_net skep_test_main)
skep_warnings(iptables_test)
add_test(NAME unit.net_bridge COMMAND iptables_test)
