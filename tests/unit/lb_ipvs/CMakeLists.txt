# lb-ipvs without the kernel: how it translates a service.
skep_suite(lb_ipvs_test entries_test.cpp ${CMAKE_SOURCE_DIR}/plugins/lb-ipvs/entries.cpp
  LINK skep_sdk_net
  TEST unit.lb_ipvs)
