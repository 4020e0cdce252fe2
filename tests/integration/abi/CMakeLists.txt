# Old and new drivers on old and new hosts, built from the current contract and from the next minor
# version, which next_minor.py derives from it.
find_package(OpenSSL REQUIRED)
find_package(Boost 1.81 REQUIRED)
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)

set(next ${CMAKE_CURRENT_BINARY_DIR}/next)
file(GLOB headers CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/sdk/include/skep/*.h
  ${CMAKE_SOURCE_DIR}/sdk/include/skep/*/* ${CMAKE_SOURCE_DIR}/lib/schema/*.py)
set(next_sources ${next}/host/instance.cpp)
add_custom_command(OUTPUT ${next_sources} ${next}/include/skep/abi.h ${next}/include/skep/catalog.inc
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/next_minor.py ${CMAKE_SOURCE_DIR} ${next}
  DEPENDS next_minor.py ${headers} ${CMAKE_SOURCE_DIR}/lib/host/instance.cpp
  VERBATIM)
add_custom_target(skep_next_minor DEPENDS ${next_sources} ${next}/include/skep/abi.h)

# Puts the next minor version's headers before the current ones.
function(use_next_minor target)
  target_include_directories(${target} BEFORE PRIVATE ${next}/include)
  add_dependencies(${target} skep_next_minor)
endfunction()

set(source_c old_and_new.c)
set(source_cpp old_and_new.cpp)
# {C, C++} x {current, next, next and requiring the next host}
foreach(language c cpp)
  foreach(minor 0 1 1-needed)
    set(plugin old-and-new-${language}-${minor})
    skep_add_plugin(${plugin} ${source_${language}})
    block()
      set(SKEP_HEADERS plugin)
      skep_headers(${plugin})
    endblock()
    list(APPEND plugins ${plugin})
    if(NOT minor STREQUAL "0")
      use_next_minor(${plugin})
    endif()
    if(minor STREQUAL "1-needed")
      target_compile_definitions(${plugin} PRIVATE SKEP_ABI_TARGET_MINOR=2)
    endif()
  endforeach()
endforeach()

# The next host and its helper: the current sources with the next headers. They share no object
# files with the current host.
set(room ${CMAKE_SOURCE_DIR}/lib/host)
function(next_sources_of target result)
  get_target_property(sources ${target} SOURCES)
  set(all)
  foreach(source ${sources})
    if("${next}/host/${source}" IN_LIST next_sources)
      list(APPEND all ${next}/host/${source})
    else()
      list(APPEND all ${room}/${source})
    endif()
  endforeach()
  set(${result} ${all} PARENT_SCOPE)
endfunction()
next_sources_of(skep_plugin_host_lib library_sources)
next_sources_of(skep_plugin_note note_sources)
skep_library(skep_next_host_lib
  SOURCES ${library_sources} ${note_sources}
  LINK skep_os skep_model Boost::headers Threads::Threads
  PRIVATE_LINK OpenSSL::Crypto fmt::fmt ${CMAKE_DL_LIBS})
target_include_directories(skep_next_host_lib BEFORE PUBLIC ${next}/include)
add_dependencies(skep_next_host_lib skep_next_minor)
next_sources_of(skep_plugin_process process_sources)
next_sources_of(skep-plugin-host program_sources)
add_executable(skep-next-plugin-host ${program_sources} ${process_sources})
set_target_properties(skep-next-plugin-host PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
target_link_libraries(skep-next-plugin-host PRIVATE skep_next_host_lib)
skep_warnings(skep-next-plugin-host)

function(pairing_test name minor library program)
  skep_suite(${name} pairing_test.cpp LINK ${library} NEEDS ${program} ${plugins}
    DEFINE SKEP_TEST_HOST_MINOR=${minor} SKEP_TEST_PLUGINS="${SKEP_PLUGIN_OUTPUT_DIRECTORY}"
    SKEP_TEST_RELEASED="${CMAKE_SOURCE_DIR}/lib/abi/released"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:${program}>")
endfunction()
pairing_test(abi_pairing_old_test 1 skep_plugin_host_lib skep-plugin-host)
pairing_test(abi_pairing_new_test 2 skep_next_host_lib skep-next-plugin-host)
target_include_directories(abi_pairing_new_test BEFORE PRIVATE ${next}/include)
add_dependencies(abi_pairing_new_test skep_next_minor)
foreach(age old new)
  add_test(NAME abi.pairing_${age}_host COMMAND abi_pairing_${age}_test)
endforeach()

skep_suite(abi_daemon_test daemon_test.cpp
  LINK skep_drivers
  DEFINE SKEP_TEST_PLUGINS="${SKEP_PLUGIN_OUTPUT_DIRECTORY}"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS skep-plugin-host ${plugins}
  TEST abi.daemon)

# The examples' code is that of their release (lib/abi/api.py). Built with the current headers, they must still load.
add_test(NAME abi.examples_load COMMAND skep-plugin-test --filter generic.tables.*
  $<TARGET_FILE:lb-null> $<TARGET_FILE:net-ip> $<TARGET_FILE:volume-dir> $<TARGET_FILE:volume-dir-c>)
