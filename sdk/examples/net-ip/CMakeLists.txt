# Builds net-ip.so, against an installed SDK or in skep's own tree: cmake -B build && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(net-ip VERSION 0.1.0 LANGUAGES CXX)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo) # optimised, with debug info
endif()
if(NOT COMMAND skep_add_plugin)
  find_package(skep-sdk 1.0 REQUIRED)
endif()

skep_add_plugin(net-ip driver.cpp)
target_compile_options(net-ip PRIVATE -Wall -Wextra -Wpedantic -Wshadow)
install(TARGETS net-ip LIBRARY DESTINATION lib/skep/plugins)

# `ctest --test-dir build` runs the conformance kit over it.
enable_testing()
skep_test_plugin(net-ip)
