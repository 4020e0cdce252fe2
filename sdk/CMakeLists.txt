# What the author of a driver gets (`./dev sdk PREFIX`, docs/drivers/abi.md). It includes nothing else of the project.
#
# - Promised for all of 1.x. include/ is the contract itself, with convenience layers in skep/cpp/ and skep/c/. cmake/
#   builds a driver the same way in this tree and against an installed SDK. examples/ are the templates of
#   `skep plugin new`.
# - Installed as sources, but not promised: os/ and net/, the toolbox of the shipped drivers.
#
# The conformance kit comes as the program skep-plugin-test. Its sources are in lib/.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(SKEP_GENERATED ${CMAKE_BINARY_DIR}/contract CACHE INTERNAL "the files that are generated from the driver contract")
set(SKEP_GENERATOR_PYTHON ${Python3_EXECUTABLE} CACHE INTERNAL "")

# skep_generate(script): runs a generator on the C headers. It runs when CMake configures, so no target has to wait for
# it. An edit of a header or a generator makes CMake configure again.
function(skep_generate script)
  set(sdk ${CMAKE_CURRENT_FUNCTION_LIST_DIR})
  file(GLOB inputs ${sdk}/include/skep/*.h ${sdk}/../lib/schema/*.py)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${inputs} ${script})
  execute_process(COMMAND ${SKEP_GENERATOR_PYTHON} -B ${script} ${sdk}/include ${SKEP_GENERATED}
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} COMMAND_ERROR_IS_FATAL ANY)
endfunction()
skep_generate(../lib/schema/generate.py)

add_library(skep_sdk INTERFACE)
add_library(skep::sdk ALIAS skep_sdk)
set_target_properties(skep_sdk PROPERTIES EXPORT_NAME sdk)
target_include_directories(skep_sdk INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<BUILD_INTERFACE:${SKEP_GENERATED}/include>
  $<INSTALL_INTERFACE:include>)

add_subdirectory(os)
if(NOT SKEP_CLIENT)
  include(cmake/skep_add_plugin.cmake)
  add_subdirectory(net)
endif()
