# The pure logic of `skep net check` and `skep net trace`.
add_executable(netcheck_test drift_log_test.cpp trace_test.cpp)
target_link_libraries(netcheck_test PRIVATE skep_api skep_netcheck skep_test_main)
skep_warnings(netcheck_test)
add_test(NAME unit.netcheck COMMAND netcheck_test)
