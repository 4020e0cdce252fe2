# skep-dns and its client against a real kernel, in private namespaces.
add_executable(dns_resolver_test resolver_test.cpp ../net_bridge/namespaces.cpp)
target_link_libraries(dns_resolver_test PRIVATE skep_dns_client skep_base PkgConfig::SKEP_LDNS skep_test_main)
target_compile_definitions(dns_resolver_test PRIVATE SKEP_TEST_DNS="$<TARGET_FILE:skep-dns>")
add_dependencies(dns_resolver_test skep-dns)
skep_warnings(dns_resolver_test)
add_test(NAME integration.dns COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/isolated.sh $<TARGET_FILE:dns_resolver_test>)
set_tests_properties(integration.dns PROPERTIES TIMEOUT 120 SKIP_RETURN_CODE 77)
