# Each folder here is a feature. The .cpp files in its rules/, daemon/ and cli/ become three libraries, so it needs no
# build file. A program takes from them only what its list of features names. The files in its job/, if
# it has one, become the program skep-NAME, which is installed beside the drivers for skepd to start.
# So do those in its companion/, for a program that outlives skepd. The files at its top serve both skepd and that program.
link_libraries(fmt::fmt)
find_package(nlohmann_json REQUIRED)
if(SKEP_COVERAGE)
  add_compile_options(-fprofile-instr-generate -fcoverage-mapping)
endif()

# For each part: its precompiled headers, and what it may use.
set(rules_headers store)
set(rules_uses skep_planner skep_status skep_codec)
set(daemon_headers daemon)
set(daemon_uses skep_api skep_manager skep_pki nlohmann_json::nlohmann_json OpenSSL::SSL)
set(cli_headers json)
set(cli_uses skep_cli_commands nlohmann_json::nlohmann_json)

# The client has no planner, so a feature's commands may call only those of its rules that are in for_client.cpp.
if(SKEP_CLIENT)
  file(GLOB sources CONFIGURE_DEPENDS */cli/*.cpp */rules/for_client.cpp)
  set(SKEP_HEADERS ${cli_headers})
  skep_library(skep_all_feature_cli SOURCES ${sources} LINK ${cli_uses})
  return()
endif()

find_package(CURL 7.85 REQUIRED)  # for the jobs; one that doesn't call it doesn't load it
find_package(OpenSSL REQUIRED)
pkg_check_modules(SKEP_FEATURE_NFTABLES REQUIRED IMPORTED_TARGET libnftables)
set(job_uses ${cli_uses} CURL::libcurl)
set(companion_uses skep_base nlohmann_json::nlohmann_json OpenSSL::Crypto PkgConfig::SKEP_FEATURE_NFTABLES)
foreach(part rules daemon cli)
  add_library(skep_all_feature_${part} INTERFACE)
endforeach()
add_custom_target(skep_feature_jobs)
file(GLOB headers CONFIGURE_DEPENDS */feature.hpp)
foreach(header ${headers})
  cmake_path(GET header PARENT_PATH folder)
  cmake_path(GET folder FILENAME name)
  set(own_rules "")
  set(daemon_shares "")
  set(companion_shares "")
  foreach(part rules daemon cli)
    file(GLOB sources CONFIGURE_DEPENDS ${folder}/${part}/*.cpp)
    if(NOT sources)
      continue()
    endif()
    set(SKEP_HEADERS ${${part}_headers})
    skep_library(skep_${name}_${part} SOURCES ${sources} LINK ${own_rules} ${${part}_shares} ${${part}_uses})
    target_link_libraries(skep_all_feature_${part} INTERFACE skep_${name}_${part})
    if(part STREQUAL rules)
      set(own_rules skep_${name}_rules)
      string(APPEND includes "#include \"features/${name}/feature.hpp\"\n")
      string(APPEND entries "&${name}::kRules, ")
      file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.cpp)
      if(sources)
        skep_library(skep_${name}_shared SOURCES ${sources} LINK ${own_rules} skep_base)
        set(daemon_shares skep_${name}_shared)
        set(companion_shares skep_${name}_shared)
      endif()
    endif()
  endforeach()
  foreach(part job companion)
    file(GLOB sources CONFIGURE_DEPENDS ${folder}/${part}/*.cpp)
    if(NOT sources)
      continue()
    endif()
    set(SKEP_HEADERS ${cli_headers})
    list(REMOVE_ITEM sources ${folder}/${part}/main.cpp)
    skep_library(skep_${name}_${part} SOURCES ${sources} LINK ${own_rules} ${${part}_shares} ${${part}_uses})
    add_executable(skep-${name} ${folder}/${part}/main.cpp)
    target_link_libraries(skep-${name} PRIVATE skep_${name}_${part})
    target_link_options(skep-${name} PRIVATE -Wl,--as-needed)
    set_target_properties(skep-${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
    skep_warnings(skep-${name})
    add_dependencies(skep_feature_jobs skep-${name})
  endforeach()
endforeach()

# Tests of the core link skep_test_features: a list of all features' rules, without their other parts.
file(CONFIGURE OUTPUT test_features.cpp @ONLY CONTENT [[
#include "core/rules/features.hpp"
@includes@
const std::vector<const skep::model::FeatureRules*>& skep::model::feature_rules() {
  static const std::vector<const FeatureRules*> all = {@entries@};
  return all;
}
]])
add_library(skep_test_list OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/test_features.cpp)
target_link_libraries(skep_test_list PUBLIC skep_model)
add_library(skep_test_features INTERFACE)
target_link_libraries(skep_test_features INTERFACE $<TARGET_OBJECTS:skep_test_list> skep_test_list skep_all_feature_rules)
