# Each folder with a CMakeLists.txt is a suite of its own. Catch2's main is compiled once.
#
# A test's label is its top folder, and `./dev` selects by label: `endurance` is for `./dev test --all`, `release` and
# `vm` for `--release`, and the rest for `./dev test`. The target skep_unit_tests builds only the unit suites. Test code
# is built without optimisation, which halves its compile time.
set(SKEP_HEADERS test)
set(units ${SKEP_UNITS})
add_compile_options(-O0)
find_package(Catch2 REQUIRED)
find_package(nlohmann_json REQUIRED)
if(Catch2_VERSION VERSION_GREATER_EQUAL 3)
  include_directories(SYSTEM ${CMAKE_CURRENT_SOURCE_DIR}/catch3)
  if(TARGET skep_headers_test)
    target_include_directories(skep_headers_test SYSTEM PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/catch3)
  endif()
endif()
# A daily build runs fewer seeds, and leaves out the long cases: see unit/runner.hpp.
set(SKEP_DAILY_BUILD true)
if(SKEP_OPTIMIZE OR SKEP_COVERAGE OR CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  set(SKEP_DAILY_BUILD false)
endif()
add_library(skep_test_main STATIC unit/main.cpp unit/runner.cpp)
target_compile_definitions(skep_test_main PRIVATE SKEP_DAILY_BUILD=${SKEP_DAILY_BUILD})
target_include_directories(skep_test_main PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(skep_test_main PUBLIC Catch2::Catch2)
add_custom_target(skep_unit_tests)
add_custom_target(skep_endurance_programs)
pkg_check_modules(SKEP_LDNS REQUIRED IMPORTED_TARGET ldns)  # reads what skep-dns writes

# skep_test_program(target sources... [LINK libraries...] [DEFINE macros...] [NEEDS targets...]
# [TEST name]): NEEDS lists what the program runs or loads. TEST makes it the test of that name.
function(skep_test_program target)
  cmake_parse_arguments(ARG "" "TEST" "LINK;DEFINE;NEEDS" ${ARGN})
  add_executable(${target} ${ARG_UNPARSED_ARGUMENTS})
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${target} PRIVATE ${ARG_LINK})
  target_compile_definitions(${target} PRIVATE ${ARG_DEFINE})
  skep_warnings(${target})
  if(ARG_NEEDS)
    add_dependencies(${target} ${ARG_NEEDS})
  endif()
  if(ARG_TEST)
    add_test(NAME ${ARG_TEST} COMMAND ${target})
  endif()
endfunction()

# skep_suite(target ...): a skep_test_program() of Catch2 cases.
function(skep_suite target)
  skep_test_program(${target} ${ARGN})
  target_link_libraries(${target} PRIVATE skep_test_main nlohmann_json::nlohmann_json)
endfunction()

# skep_endurance_program(target): only `./dev test --all` runs this program, so only it builds it.
function(skep_endurance_program target)
  set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  add_dependencies(skep_endurance_programs ${target})
endfunction()

# skep_isolated_test(name timeout_s command...): a test that uses machine-wide names, and still runs beside others
# (see isolated.sh). Exit status 77 means that it can't run here, and has printed why.
function(skep_isolated_test name timeout_s)
  add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/isolated.sh ${ARGN})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT ${timeout_s}
    ENVIRONMENT "SKEP=$<TARGET_FILE:skep>;SKEP_FAULT_DISK=$<TARGET_FILE:skep_fault_disk>")
endfunction()

# skep_script_tests(timeout_s): each NAME_test.sh in the folder becomes the isolated test FOLDER_NAME.
function(skep_script_tests timeout_s)
  cmake_path(GET CMAKE_CURRENT_SOURCE_DIR FILENAME folder)
  file(GLOB scripts CONFIGURE_DEPENDS *_test.sh)
  foreach(script ${scripts})
    string(REGEX REPLACE ".*/(.*)_test\\.sh$" "\\1" name ${script})
    skep_isolated_test(${folder}_${name} ${timeout_s} bash ${script})
  endforeach()
endfunction()

# skep_node_tests(timeout_s marks files...): each nodes/test_NAME.py becomes the isolated test FOLDER_NAME, which runs
# those of its tests that the expression `marks` selects.
function(skep_node_tests timeout_s marks)
  cmake_path(GET CMAKE_CURRENT_SOURCE_DIR FILENAME folder)
  foreach(file ${ARGN})
    string(REGEX REPLACE ".*/test_(.*)\\.py$" "\\1" name ${file})
    skep_isolated_test(${folder}_${name} ${timeout_s} /usr/bin/python3 -B -m pytest -m ${marks} ${file})
  endforeach()
endfunction()

# skep_crun_tests(names...): repeats each nodes/test_NAME.py with crun, as the test crun_NAME.
function(skep_crun_tests)
  foreach(name ${ARGN})
    skep_isolated_test(crun_${name} 900 ${CMAKE_SOURCE_DIR}/tests/with_crun.sh
      /usr/bin/python3 -B -m pytest ${CMAKE_SOURCE_DIR}/tests/nodes/test_${name}.py)
  endforeach()
endfunction()

# Sorts these files by whether they have tests with the mark `endurance`, without it, or both.
file(GLOB node_tests CONFIGURE_DEPENDS nodes/test_*.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${node_tests})
foreach(file ${node_tests})
  file(READ ${file} text)
  if(text MATCHES "mark\\.endurance")
    list(APPEND SKEP_LONG_NODE_TESTS ${file})
  endif()
  if(NOT text MATCHES "\npytestmark = [^\n]*mark\\.endurance")
    list(APPEND SKEP_QUICK_NODE_TESTS ${file})
  endif()
endforeach()

# skep_conformance_test(name kind driver mode): runs the kit over a shipped driver; see integration/conformance.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
function(skep_conformance_test name kind driver mode)
  skep_isolated_test(${name} 600 ${Python3_EXECUTABLE}
    ${CMAKE_SOURCE_DIR}/tests/integration/conformance/${kind}_conformance.py $<TARGET_FILE:skep-plugin-test>
    $<TARGET_FILE:skep-plugin-host> $<TARGET_FILE:${driver}> ${mode})
endfunction()

# skep_balancer_tests(names...): runs each integration/lb_ebpf/NAME_test.py.
function(skep_balancer_tests)
  foreach(name ${ARGN})
    add_test(NAME integration.lb_ebpf.${name}
      COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tests/integration/lb_ebpf/${name}_test.py)
    set_tests_properties(integration.lb_ebpf.${name} PROPERTIES
      TIMEOUT 120 SKIP_RETURN_CODE 77 ENVIRONMENT SKEP_PLUGINS=${SKEP_PLUGIN_OUTPUT_DIRECTORY})
  endforeach()
endfunction()

file(GLOB suites CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}
  fakes/CMakeLists.txt
  fakes/*/CMakeLists.txt
  unit/*/CMakeLists.txt
  script/CMakeLists.txt
  sim/CMakeLists.txt
  release/CMakeLists.txt
  fuzz/CMakeLists.txt
  bench/CMakeLists.txt
  integration/CMakeLists.txt
  integration/*/CMakeLists.txt
  nodes/CMakeLists.txt
  endurance/CMakeLists.txt
  vm/CMakeLists.txt)
# ThreadSanitizer has nothing to find in suites that never start a thread.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=thread")
  list(FILTER suites EXCLUDE REGEX "^unit/(codec|identity|planner|probes|raft|store)/")
endif()
foreach(suite ${suites})
  get_filename_component(folder ${suite} DIRECTORY)
  string(REGEX REPLACE "/.*" "" CMAKE_DIRECTORY_LABELS ${folder})
  set(SKEP_UNITS OFF)
  if(folder MATCHES "^(unit/|integration/|script|sim|release)")
    set(SKEP_UNITS ${units})
  endif()
  add_subdirectory(${folder})
  if(folder MATCHES "^unit/")
    get_property(targets DIRECTORY ${folder} PROPERTY BUILDSYSTEM_TARGETS)
    foreach(target ${targets})
      get_target_property(type ${target} TYPE)
      if(type STREQUAL EXECUTABLE)
        add_dependencies(skep_unit_tests ${target})
      endif()
    endforeach()
  endif()
endforeach()
unset(CMAKE_DIRECTORY_LABELS)

# The project's style rules run as a test, and so does the test of the closing line.
add_test(NAME tidy COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/tidy.py)
add_test(NAME count_tests COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/unit/count_tests_test.py)
# Fails if a generated page of the manual is stale.
add_test(NAME reference
  COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/docs/reference.py $<TARGET_FILE_DIR:skep> --check)
# Fails if a name or number that 1.x promises is gone.
add_test(NAME promised_names COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/compatibility/names.py)
set_tests_properties(tidy count_tests reference promised_names PROPERTIES LABELS tidy)
