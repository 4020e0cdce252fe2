# skep-dns and its client against a real kernel, in private namespaces.
skep_suite(dns_resolver_test resolver_test.cpp ../net_bridge/namespaces.cpp
  LINK skep_dns_client skep_base PkgConfig::SKEP_LDNS
  DEFINE SKEP_TEST_DNS="$<TARGET_FILE:skep-dns>"
  NEEDS skep-dns)
skep_endurance_program(dns_resolver_test)
