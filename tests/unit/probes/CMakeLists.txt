# The rules for probes between nodes.
add_executable(probes_test survey_test.cpp withdrawals_test.cpp)
target_link_libraries(probes_test PRIVATE skep_probes skep_test_main)
skep_warnings(probes_test)
add_test(NAME unit.probes COMMAND probes_test)
