# The conformance kit, which is the program skep-plugin-test. `skep` links only the part that calls a driver.
set(SKEP_HEADERS json)
find_package(nlohmann_json REQUIRED)
find_package(fmt REQUIRED)

# Loads a driver and calls it, for the cases and for `skep plugin run`.
skep_library(skep_driver_harness
  SOURCES child.cpp driver.cpp engine.cpp namespaces.cpp outcome.cpp plugin.cpp process_engine.cpp run.cpp
    schema.cpp
  LINK skep_plugin_host_lib skep_elf_facts skep_json_schema nlohmann_json::nlohmann_json fmt::fmt
    ${CMAKE_DL_LIBS})

skep_library(skep_conformance
  SOURCES
    command_line.cpp kinds.cpp kit.cpp report.cpp rule.cpp
    generic/base_cases.cpp generic/config_cases.cpp generic/file_cases.cpp generic/fuzz.cpp
    generic/load_cases.cpp generic/raw_library.cpp generic/table_cases.cpp
    lb/apply_cases.cpp lb/balancer.cpp lb/lb_kind.cpp lb/scope_cases.cpp lb/testbed.cpp
    lb/traffic_cases.cpp
    life/crash_cases.cpp life/life_cases.cpp life/mode_cases.cpp life/overlap_cases.cpp
    life/repeat_cases.cpp life/walk.cpp
    network/endpoint_cases.cpp network/network_kind.cpp network/probe.cpp network/restart_cases.cpp
    network/global_cases.cpp network/traffic.cpp network/traffic_cases.cpp network/wiring.cpp
    runtime/access_cases.cpp runtime/crash_cases.cpp runtime/exec_cases.cpp runtime/image_cases.cpp runtime/restart_cases.cpp
    runtime/run_cases.cpp runtime/runtime_kind.cpp runtime/stop_cases.cpp runtime/watch_cases.cpp
    volume/object_cases.cpp volume/publish_cases.cpp volume/restart_cases.cpp volume/volume_kind.cpp
    volume/volume_use.cpp volume/cluster_cases.cpp
  LINK skep_driver_harness)

add_executable(skep-plugin-test main.cpp)
target_link_libraries(skep-plugin-test PRIVATE skep_conformance)
skep_warnings(skep-plugin-test)
