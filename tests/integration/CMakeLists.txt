# Every *_test.sh is a test, named after its file: one feature on real nodes, seen from outside.
file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.sh)
foreach(script ${scripts})
  string(REGEX REPLACE "_test\\.sh$" "" name ${script})
  skep_isolated_test(integration_${name} 600 bash ${CMAKE_CURRENT_SOURCE_DIR}/${script})
endforeach()

# These hold skep to deadlines of a few seconds, so they get the processors to themselves.
set_tests_properties(integration_load integration_managers integration_networks integration_net_repair
  integration_restart PROPERTIES RUN_SERIAL ON)
# This starts containers as fast as it can, which would starve another cluster.
set_tests_properties(integration_chaos PROPERTIES PROCESSORS 2)
# The first reconfigures the build folder, from which the others install.
set_tests_properties(integration_driver_guide integration_balancer_guide PROPERTIES RESOURCE_LOCK build_folder)
