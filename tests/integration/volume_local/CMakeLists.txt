# volume-local against a real kernel: its mounts, and the conformance kit over it in both modes.
find_package(nlohmann_json REQUIRED)
add_executable(volume_local_mounts_test mounts_test.cpp)
target_link_libraries(volume_local_mounts_test PRIVATE skep::sdk nlohmann_json::nlohmann_json
  skep_test_main ${CMAKE_DL_LIBS})
target_include_directories(volume_local_mounts_test PRIVATE ${CMAKE_SOURCE_DIR})
target_compile_definitions(volume_local_mounts_test PRIVATE
  SKEP_TEST_VOLUME_LOCAL="$<TARGET_FILE:volume-local>")
add_dependencies(volume_local_mounts_test volume-local)
skep_warnings(volume_local_mounts_test)
add_test(NAME integration.volume_local COMMAND volume_local_mounts_test)
set_tests_properties(integration.volume_local PROPERTIES LABELS integration SKIP_RETURN_CODE 77)

foreach(profile folder tmpfs)
  foreach(mode "" --in-process)
    set(name integration.volume_local.${profile}${mode})
    add_test(NAME ${name} COMMAND skep-plugin-test $<TARGET_FILE:volume-local>
      --profile ${CMAKE_CURRENT_SOURCE_DIR}/${profile}.json ${mode})
    set_tests_properties(${name} PROPERTIES LABELS integration)
  endforeach()
endforeach()
