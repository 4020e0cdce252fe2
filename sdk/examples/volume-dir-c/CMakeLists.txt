# Builds volume-dir-c.so, against an installed SDK or in skep's own tree: cmake -B build && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(volume-dir-c VERSION 0.1.0 LANGUAGES C)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo) # optimised, with debug info
endif()
if(NOT COMMAND skep_add_plugin)
  find_package(skep-sdk 1.0 REQUIRED)
endif()

# JSON, as skep/c/driver.h requires it (Debian: libcjson-dev).
find_package(PkgConfig REQUIRED)
pkg_check_modules(CJSON REQUIRED IMPORTED_TARGET libcjson)

skep_add_plugin(volume-dir-c driver.c)
target_compile_options(volume-dir-c PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
target_link_libraries(volume-dir-c PRIVATE PkgConfig::CJSON)
install(TARGETS volume-dir-c LIBRARY DESTINATION lib/skep/plugins)

# `ctest --test-dir build` runs the conformance kit over it.
enable_testing()
skep_test_plugin(volume-dir-c)
