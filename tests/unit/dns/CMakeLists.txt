# The resolver's names and answers, and a short run of its fuzzer.
skep_suite(test_dns answer_test.cpp LINK skep_dns_answer PkgConfig::SKEP_LDNS TEST unit_dns)

skep_test_program(fuzz_smoke_dns ../plugin_host/fuzz_smoke.cpp
  ${CMAKE_SOURCE_DIR}/tests/fuzz/dns_fuzz.cpp
  LINK skep_dns_answer PkgConfig::SKEP_LDNS
  TEST dns_fuzz)
