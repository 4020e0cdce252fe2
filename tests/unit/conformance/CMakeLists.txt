# The conformance kit itself: as a program, and against a driver for every mistake.
add_executable(conformance_kit_test kit_test.cpp)
add_executable(conformance_wrong_drivers_test wrong_drivers_test.cpp)
# Sanitizers check the kit itself and don't change its verdicts. So they run only the correct drivers and those that
# kit_test.cpp uses.
set(parts right right-net right-run)
set(time_limit 300)
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  set(fakes wrong-volumes-nothing wrong-balancer-nothing wrong-networks-nothing wrong-containers-nothing
    wrong-volumes-completes-twice wrong-volumes-crashes-on-large-requests wrong-volumes-never-unmounts
    wrong-volumes-removes-what-is-held wrong-volumes-forgets-to-complete)
  set(time_limit 900)
  add_test(NAME unit.conformance.mistakes COMMAND sh -c
    "echo 'SKIP: what the kit finds of a mistake in a driver does not depend on a sanitizer'; exit 77")
  set_tests_properties(unit.conformance.mistakes PROPERTIES SKIP_RETURN_CODE 77)
else()
  set(fakes wrong_drivers)
  list(APPEND parts loading base requests completion life restart volume create lb network network-restart
    traffic streams runtime runtime-calls exec runtime-restart runtime-crash rows)
endif()
foreach(name kit wrong_drivers)
  target_link_libraries(conformance_${name}_test PRIVATE skep_conformance skep_test_main)
  target_compile_definitions(conformance_${name}_test PRIVATE
    SKEP_TEST_WRONG="$<TARGET_FILE_DIR:wrong-volumes-nothing>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")
  add_dependencies(conformance_${name}_test skep-plugin-host ${fakes})
  skep_warnings(conformance_${name}_test)
endforeach()
add_test(NAME unit.conformance.kit COMMAND conformance_kit_test)
set_tests_properties(unit.conformance.kit PROPERTIES TIMEOUT ${time_limit})
foreach(part ${parts})
  add_test(NAME unit.conformance.${part} COMMAND conformance_wrong_drivers_test "[${part}]")
  set_tests_properties(unit.conformance.${part} PROPERTIES TIMEOUT ${time_limit})
endforeach()
