# Builds lb-null.so, against an installed SDK or in skep's own tree: cmake -B build && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(lb-null VERSION 0.1.0 LANGUAGES CXX)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo) # optimised, with debug info
endif()
if(NOT COMMAND skep_add_plugin)
  find_package(skep-sdk 1.0 REQUIRED)
endif()

skep_add_plugin(lb-null driver.cpp)
target_compile_options(lb-null PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
install(TARGETS lb-null LIBRARY DESTINATION lib/skep/plugins)

# `ctest --test-dir build` runs the conformance kit over it.
enable_testing()
skep_test_plugin(lb-null)
