# Each folder with a CMakeLists.txt is a suite of its own. Catch2's main is compiled once.
#
# Each test has the label of its kind, which is its top folder. A test that `./dev test` leaves out also has that of its
# tier: see skep_tier(). The target skep_unit_tests builds only the unit suites. Test code is built without
# optimisation, which halves its compile time.
set(SKEP_HEADERS test)
set(units ${SKEP_UNITS})
add_compile_options(-O0)
find_package(Catch2 REQUIRED)
find_package(nlohmann_json REQUIRED)
if(Catch2_VERSION VERSION_GREATER_EQUAL 3)
  include_directories(SYSTEM ${CMAKE_CURRENT_SOURCE_DIR}/support/catch3)
  if(TARGET skep_headers_test)
    target_include_directories(skep_headers_test SYSTEM PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/support/catch3)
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
add_custom_target(skep_release_programs)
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

# skep_tier(tier tests...): leaves these tests of the current folder to `./dev test --all` if the tier is `endurance`,
# and to `./dev test --release` if it is `release`. README.md says what belongs where.
function(skep_tier tier)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS ${tier})
endfunction()

# skep_tier_program(tier target): only that tier runs this program, so only it builds it.
function(skep_tier_program tier target)
  set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  add_dependencies(skep_${tier}_programs ${target})
endfunction()

# skep_isolated_test(name timeout_s command...): a test that uses machine-wide names, and still runs beside others
# (see support/isolated.sh). Exit status 77 means that it can't run here, and has printed why.
function(skep_isolated_test name timeout_s)
  add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/support/isolated.sh ${ARGN})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT ${timeout_s}
    ENVIRONMENT "SKEP=$<TARGET_FILE:skep>;SKEP_FAULT_DISK=$<TARGET_FILE:skep_fault_disk>")
endfunction()

# skep_guest_test(name timeout_s arguments...): a test of the tier `release`, in a guest kernel with IPVS and cgroup v2.
# The arguments are those of support/vm/run. On a busy host one processor is faster than two, which wait for each other.
function(skep_guest_test name timeout_s)
  add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/support/vm/run --cpus 1 --timeout ${timeout_s} ${ARGN})
  math(EXPR timeout_s "${timeout_s} + 100")
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT ${timeout_s} ENVIRONMENT "SKEP=$<TARGET_FILE:skep>")
  skep_tier(release ${name})
endfunction()

find_package(Python3 REQUIRED COMPONENTS Interpreter)
file(GLOB suites CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}
  support/fakes/*/CMakeLists.txt
  unit/*/CMakeLists.txt
  script/CMakeLists.txt
  sim/CMakeLists.txt
  fuzz/CMakeLists.txt
  bench/CMakeLists.txt
  integration/CMakeLists.txt
  integration/*/CMakeLists.txt
  nodes/CMakeLists.txt)
# ThreadSanitizer has nothing to find in suites that never start a thread.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=thread")
  list(FILTER suites EXCLUDE REGEX "^unit/(codec|identity|planner|probes|raft|store)/")
endif()
foreach(suite ${suites})
  get_filename_component(folder ${suite} DIRECTORY)
  string(REGEX REPLACE "/.*" "" CMAKE_DIRECTORY_LABELS ${folder})
  set(SKEP_UNITS OFF)
  if(folder MATCHES "^(unit/|integration/|script|sim)")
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

# The project's style rules run as a test, and so do the tests of its scripts.
add_test(NAME tidy COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/tidy.py)
file(GLOB scripts CONFIGURE_DEPENDS unit/*_test.py)
foreach(script ${scripts})
  string(REGEX REPLACE ".*/(.*)_test\\.py$" "\\1" name ${script})
  add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} -B ${script})
  set_tests_properties(${name} PROPERTIES LABELS tidy SKIP_RETURN_CODE 77)
endforeach()
# Fails if a generated page of the manual is stale.
add_test(NAME reference
  COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/docs/reference.py $<TARGET_FILE_DIR:skep> --check)
# Fails if a name that the manual has promised is gone.
add_test(NAME promised_names COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/unit/compatibility/names.py)
# Fails if a stored format has changed without a new number and a new sample.
add_test(NAME stored_formats COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/samples/formats.py)
set_tests_properties(tidy reference promised_names stored_formats PROPERTIES LABELS tidy)
