# The resolver's names and answers, and a short run of its fuzzer.
add_executable(test_dns answer_test.cpp)
target_link_libraries(test_dns PRIVATE skep_dns_answer PkgConfig::SKEP_LDNS skep_test_main)
skep_warnings(test_dns)
add_test(NAME unit_dns COMMAND test_dns)

add_executable(fuzz_smoke_dns ../plugin_host/fuzz_smoke.cpp ${CMAKE_SOURCE_DIR}/tests/fuzz/dns_fuzz.cpp)
target_link_libraries(fuzz_smoke_dns PRIVATE skep_dns_answer PkgConfig::SKEP_LDNS)
skep_warnings(fuzz_smoke_dns)
add_test(NAME dns_fuzz COMMAND fuzz_smoke_dns)
