# The conformance kit, which is the program skep-plugin-test. `skep` links only the part that calls a driver.
set(SKEP_HEADERS json)
find_package(nlohmann_json REQUIRED)

# Loads a driver and calls it, for the cases, for `skep plugin run` and for the runtime driver's tests.
skep_library(skep_driver_harness
  SOURCES child.cpp driver.cpp engine.cpp namespaces.cpp outcome.cpp plugin.cpp process_engine.cpp run.cpp
  LINK skep_plugin_host_lib skep_elf_facts skep_json_schema nlohmann_json::nlohmann_json fmt::fmt
    PkgConfig::SKEP_MOUNT ${CMAKE_DL_LIBS})

skep_library(skep_conformance
  SOURCES
    command_line.cpp generic_cases.cpp kit.cpp life_cases.cpp
    lb/apply_cases.cpp lb/lb_kind.cpp lb/scope_cases.cpp lb/testbed.cpp lb/traffic_cases.cpp lb/tunnel_case.cpp
    network/endpoint_cases.cpp network/network_kind.cpp network/probe.cpp network/restart_cases.cpp
    network/global_cases.cpp network/traffic.cpp network/wiring.cpp
    volume/object_cases.cpp volume/publish_cases.cpp volume/restart_cases.cpp volume/volume_kind.cpp
    volume/volume_use.cpp volume/cluster_cases.cpp volume/snapshot_cases.cpp
  LINK skep_driver_harness)

add_executable(skep-plugin-test main.cpp)
target_link_libraries(skep-plugin-test PRIVATE skep_conformance)
skep_warnings(skep-plugin-test)
