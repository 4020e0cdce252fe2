# Functions that build a driver, both in skep's own tree and against an installed SDK.
#
# skep_add_plugin(NAME SOURCES...): NAME.so, a driver that exports skep_plugin_query alone. C sources need
# nothing but the SDK; for C++ the standard is C++20 and nlohmann_json is found and linked. The file appears in
# SKEP_PLUGIN_OUTPUT_DIRECTORY, or in the project's build folder where that is not set.
#
# skep_test_plugin(NAME [ARGUMENTS...]): the test NAME.conformance, which runs the conformance kit over the driver;
# the arguments are given to skep-plugin-test.

function(skep_add_plugin name)
  add_library(${name} MODULE ${ARGN})
  set_target_properties(${name} PROPERTIES PREFIX "" C_VISIBILITY_PRESET hidden
    CXX_VISIBILITY_PRESET hidden)
  if(SKEP_PLUGIN_OUTPUT_DIRECTORY)
    set_target_properties(${name} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
  endif()
  target_link_libraries(${name} PRIVATE skep::sdk)
  if("${ARGN}" MATCHES "\\.(cpp|cc|cxx)(;|$)")
    target_compile_features(${name} PRIVATE cxx_std_20)
    find_package(nlohmann_json 3.11 QUIET)
    if(nlohmann_json_FOUND)
      target_link_libraries(${name} PRIVATE nlohmann_json::nlohmann_json)
    else()
      message(WARNING "skep_add_plugin: there is no nlohmann_json 3.11, which the headers in skep/cpp "
        "include (Debian: nlohmann-json3-dev)")
    endif()
  endif()
  # Visibility alone doesn't hide libstdc++'s weak symbols; the version script does. With -z defs the author sees a
  # missing symbol before the user does. A sanitizer's runtime is linked into the program, so a sanitized library has
  # undefined symbols by design.
  target_link_options(${name} PRIVATE
    -Wl,--version-script=${CMAKE_CURRENT_FUNCTION_LIST_DIR}/plugin.map)
  if(NOT "${CMAKE_C_FLAGS} ${CMAKE_CXX_FLAGS}" MATCHES "-fsanitize=")
    target_link_options(${name} PRIVATE -Wl,-z,defs)
  endif()
endfunction()

function(skep_test_plugin name)
  if(TARGET skep-plugin-test)
    set(program $<TARGET_FILE:skep-plugin-test>)
  else()
    find_program(SKEP_PLUGIN_TEST skep-plugin-test HINTS ${SKEP_SDK_PROGRAMS})
    set(program ${SKEP_PLUGIN_TEST})
  endif()
  if(program)
    add_test(NAME ${name}.conformance COMMAND ${program} $<TARGET_FILE:${name}> ${ARGN})
  else()
    message(WARNING "skep_test_plugin: there is no skep-plugin-test, so ${name} is not tested")
  endif()
endfunction()
