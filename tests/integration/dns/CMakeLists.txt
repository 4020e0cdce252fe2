# skep-dns and its client against a real kernel, in private namespaces.
skep_suite(dns_resolver_test resolver_test.cpp ../net_bridge/namespaces.cpp
  LINK skep_dns_client skep_base PkgConfig::SKEP_LDNS
  DEFINE SKEP_TEST_DNS="$<TARGET_FILE:skep-dns>"
  NEEDS skep-dns)
skep_tier_program(endurance dns_resolver_test)
add_test(NAME integration.dns COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/isolated.sh $<TARGET_FILE:dns_resolver_test>)
set_tests_properties(integration.dns PROPERTIES TIMEOUT 120 SKIP_RETURN_CODE 77)
skep_tier(endurance integration.dns)
