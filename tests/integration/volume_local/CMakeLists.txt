# volume-local against a real kernel: its mounts, and the conformance kit over it in both modes.
skep_suite(volume_local_mounts_test mounts_test.cpp
  LINK skep::sdk ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_VOLUME_LOCAL="$<TARGET_FILE:volume-local>"
  NEEDS volume-local
  TEST integration.volume_local)
set_tests_properties(integration.volume_local PROPERTIES LABELS integration SKIP_RETURN_CODE 77)

foreach(profile folder tmpfs)
  foreach(mode "" --in-process)
    set(name integration.volume_local.${profile}${mode})
    add_test(NAME ${name} COMMAND skep-plugin-test $<TARGET_FILE:volume-local>
      --profile ${CMAKE_CURRENT_SOURCE_DIR}/${profile}.json ${mode})
    set_tests_properties(${name} PROPERTIES LABELS integration)
  endforeach()
endforeach()
