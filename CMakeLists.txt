# skep: a container-cluster orchestrator.
#
# One module per folder, one target per module. docs/internals/architecture.md lists the allowed dependencies, and `./dev tidy`
# enforces them. `./dev` drives the preset `default` (RelWithDebInfo, assertions on). The preset `client` needs no `./dev`.
cmake_minimum_required(VERSION 3.25)

# The clang versions in Debian 12 and 13, or that of macOS.
find_program(CMAKE_C_COMPILER NAMES clang-16 clang-19 clang REQUIRED)
find_program(CMAKE_CXX_COMPILER NAMES clang++-16 clang++-19 clang++ REQUIRED)
project(skep VERSION 1.1.0 LANGUAGES C CXX)
set(SKEP_VERSION ${PROJECT_VERSION})  # a release candidate appends -rc1

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_C_STANDARD 11)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
# Line tables are enough for a backtrace and halve the object size. No NDEBUG: assertions stay on.
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g1")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
# The optimiser takes much of the build time. The demo and the daily tests disable it,
# overriding per-target flags.
option(SKEP_OPTIMIZE "optimise C++" ON)
if(NOT SKEP_OPTIMIZE)
  string(APPEND CMAKE_CXX_COMPILE_OBJECT " -O0")
endif()
option(SKEP_COVERAGE "count what the tests reach in core/" OFF)
if(SKEP_COVERAGE)
  string(APPEND CMAKE_EXE_LINKER_FLAGS " -fprofile-instr-generate")
endif()
option(SKEP_TESTS "configure the tests and the SDK's examples, which need more packages" ON)
option(SKEP_CLIENT "build only the skep command, without the playground and the tools for drivers" OFF)
option(SKEP_STATIC "with SKEP_CLIENT: link all libraries into it, so that it runs on any Linux" OFF)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_SOURCE_DIR}/out/bin CACHE PATH "programs")
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_SOURCE_DIR}/out/lib/skep/plugins CACHE PATH "plugins")

find_program(SKEP_MOLD mold)
if(SKEP_MOLD AND NOT APPLE)
  add_link_options(-fuse-ld=mold)
endif()
include(cmake/hardening.cmake)
include(cmake/headers.cmake)
include(cmake/units.cmake)
include(cmake/skep.cmake)
if(SKEP_STATIC)
  include(cmake/static.cmake)
else()
  find_package(fmt REQUIRED)
endif()
find_package(Threads REQUIRED)

if(SKEP_CLIENT)
  foreach(folder sdk lib/host core compose cli features)
    add_subdirectory(${folder})
  endforeach()
  return()
endif()

include(cmake/proto.cmake)
find_package(PkgConfig REQUIRED)
pkg_check_modules(SKEP_MOUNT REQUIRED IMPORTED_TARGET mount)
enable_testing()
foreach(folder sdk lib core compose daemon cli features)
  add_subdirectory(${folder})
endforeach()
foreach(driver runtime-containerd net-bridge net-cni net-vxlan lb-ebpf lb-ipvs volume-btrfs volume-csi volume-local volume-rbd volume-rexray)
  add_subdirectory(plugins/${driver})
  target_link_libraries(${driver} PRIVATE skep_os)
  target_compile_definitions(${driver} PRIVATE SKEP_VERSION="${SKEP_VERSION}")
endforeach()
if(SKEP_TESTS)
  add_subdirectory(sdk/examples)  # after lib/, whose conformance kit tests them
  add_subdirectory(tests)
endif()

include(sdk/cmake/install.cmake)
include(packaging/package.cmake)
