# volume-local against a real kernel: its mounts, and the conformance kit over it.
skep_suite(volume_local_mounts_test mounts_test.cpp
  LINK skep::sdk ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_VOLUME_LOCAL="$<TARGET_FILE:volume-local>"
  NEEDS volume-local
  TEST integration.volume_local)
set_tests_properties(integration.volume_local PROPERTIES SKIP_RETURN_CODE 77)

foreach(profile folder tmpfs)
  set(kit skep-plugin-test $<TARGET_FILE:volume-local> --profile ${CMAKE_CURRENT_SOURCE_DIR}/${profile}.json)
  add_test(NAME integration.volume_local.${profile} COMMAND ${kit})
  add_test(NAME integration.volume_local.${profile}--in-process COMMAND ${kit} --in-process)
  skep_tier(endurance integration.volume_local.${profile}--in-process)
endforeach()
skep_tier(endurance integration.volume_local.tmpfs)
