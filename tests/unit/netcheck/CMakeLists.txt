# The pure logic of `skep net check` and `skep net trace`.
skep_suite(netcheck_test drift_log_test.cpp trace_test.cpp
  LINK skep_api skep_netcheck
  TEST unit.netcheck)
