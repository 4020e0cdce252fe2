# volume-local against a real kernel: its mounts, and the conformance kit over it. tests/endurance has the other modes.
skep_suite(volume_local_mounts_test mounts_test.cpp
  LINK skep::sdk ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_VOLUME_LOCAL="$<TARGET_FILE:volume-local>"
  NEEDS volume-local
  TEST integration.volume_local)
set_tests_properties(integration.volume_local PROPERTIES LABELS integration SKIP_RETURN_CODE 77)

add_test(NAME integration.volume_local.folder
  COMMAND skep-plugin-test $<TARGET_FILE:volume-local> --profile ${CMAKE_CURRENT_SOURCE_DIR}/folder.json)
