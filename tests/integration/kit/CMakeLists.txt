# The conformance kit itself: as a program, and against a driver for every mistake.
add_executable(conformance_kit_test kit_test.cpp)
add_executable(conformance_wrong_drivers_test wrong_drivers_test.cpp)
foreach(name kit wrong_drivers)
  target_link_libraries(conformance_${name}_test PRIVATE skep_conformance skep_test_main)
  target_compile_definitions(conformance_${name}_test PRIVATE
    SKEP_TEST_WRONG="$<TARGET_FILE_DIR:wrong-volumes-nothing>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")
  add_dependencies(conformance_${name}_test skep-plugin-host wrong_drivers)
  skep_warnings(conformance_${name}_test)
  skep_tier_program(release conformance_${name}_test)
endforeach()
add_test(NAME release.conformance.kit COMMAND conformance_kit_test)
foreach(part right right-net loading base requests completion life restart volume create snapshot lb network
    network-restart traffic rows)
  add_test(NAME release.conformance.${part} COMMAND conformance_wrong_drivers_test "[${part}]")
endforeach()
get_directory_property(tests TESTS)
skep_tier(release ${tests})
