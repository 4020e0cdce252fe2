# Uses the installed SDK as a driver author would: out of tree, with both compilers.
add_test(NAME integration.sdk COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/installed_sdk_test.sh)
set_tests_properties(integration.sdk PROPERTIES TIMEOUT 600 RESOURCE_LOCK build_folder
  ENVIRONMENT "SKEP_BUILD=${CMAKE_BINARY_DIR}")
