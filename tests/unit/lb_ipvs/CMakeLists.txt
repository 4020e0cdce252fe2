# lb-ipvs without the kernel: how it translates a service.
add_executable(lb_ipvs_test entries_test.cpp ${CMAKE_SOURCE_DIR}/plugins/lb-ipvs/entries.cpp)
target_link_libraries(lb_ipvs_test PRIVATE skep_sdk_net skep_test_main)
skep_warnings(lb_ipvs_test)
add_test(NAME unit.lb_ipvs COMMAND lb_ipvs_test)
