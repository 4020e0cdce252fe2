# Small well-behaved and misbehaving drivers for the tests of sdk/host and daemon/drivers.
#
# Each uses the SDK's version script, but may deliberately lack something, so not all use the strict
# linking of skep_add_plugin (-z defs).
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)
find_package(nlohmann_json REQUIRED)

skep_add_plugin(fake-behaviour behaviour.c)
target_link_libraries(fake-behaviour PRIVATE Threads::Threads)
skep_add_plugin(fake-throws throws.cpp)
skep_add_plugin(fake-crashes crashes.cpp)
target_include_directories(fake-crashes PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(fake-crashes PRIVATE Threads::Threads)
skep_add_plugin(fake-console console_runtime.cpp)
skep_add_plugin(fake-sdk sdk_driver.cpp)
target_link_libraries(fake-sdk PRIVATE nlohmann_json::nlohmann_json)
skep_add_plugin(fake-old-abi identity.c)
target_compile_definitions(fake-old-abi PRIVATE FAKE_MUST_NOT_LOAD
  FAKE_ABI="9.0" FAKE_HOST="0" FAKE_ID="fake")
skep_add_plugin(fake-new-host identity.c)
target_compile_definitions(fake-new-host PRIVATE FAKE_MUST_NOT_LOAD
  FAKE_ABI="1.7" FAKE_HOST="7" FAKE_ID="fake")
skep_add_plugin(fake-differs identity.c)
target_compile_definitions(fake-differs PRIVATE
  FAKE_ABI="1.0" FAKE_HOST="0" FAKE_ID="other")
skep_add_plugin(fake-no-note identity.c)
target_compile_definitions(fake-no-note PRIVATE FAKE_MUST_NOT_LOAD)
# Without the version script.
add_library(fake-exports-much MODULE exports_much.c)
set_target_properties(fake-exports-much PROPERTIES PREFIX ""
  LIBRARY_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
target_link_libraries(fake-exports-much PRIVATE skep::sdk)
add_library(fake-undefined MODULE identity.c)
set_target_properties(fake-undefined PROPERTIES PREFIX ""
  LIBRARY_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
target_link_libraries(fake-undefined PRIVATE skep::sdk)
# The linker must accept the undefined symbol, so that dlopen fails on it.
target_link_options(fake-undefined PRIVATE -Wl,-z,lazy -Wl,--unresolved-symbols=ignore-all)
target_compile_definitions(fake-undefined PRIVATE FAKE_UNDEFINED
  FAKE_ABI="1.0" FAKE_HOST="0" FAKE_ID="fake")
skep_add_plugin(fake-keeper keeper.c)
target_link_libraries(fake-keeper PRIVATE Threads::Threads)
skep_add_plugin(fake-lb keeper.c)
target_link_libraries(fake-lb PRIVATE Threads::Threads)
target_compile_definitions(fake-lb PRIVATE KEEPER_ID="fake-lb"
  KEEPER_INTERFACES="skep.base/1 skep.lb/1")
skep_add_plugin(fake-slow-runtime keeper.c)
target_link_libraries(fake-slow-runtime PRIVATE Threads::Threads)
target_compile_definitions(fake-slow-runtime PRIVATE KEEPER_ID="fake-slow-runtime"
  KEEPER_INTERFACES="skep.base/1 skep.runtime/1")
skep_add_plugin(fake-two-kinds keeper.c)
target_link_libraries(fake-two-kinds PRIVATE Threads::Threads)
target_compile_definitions(fake-two-kinds PRIVATE KEEPER_ID="fake-two-kinds"
  KEEPER_INTERFACES="skep.base/1 skep.volume/1 skep.network/1")
skep_add_plugin(fake-own-run-time keeper.c)
target_link_libraries(fake-own-run-time PRIVATE Threads::Threads)
target_compile_definitions(fake-own-run-time PRIVATE KEEPER_ID="fake-own-run-time"
  KEEPER_FLAGS=SKEP_PLUGIN_PROCESS_ONLY)
skep_add_plugin(fake-bad-schema keeper.c)
target_link_libraries(fake-bad-schema PRIVATE Threads::Threads)
target_compile_definitions(fake-bad-schema PRIVATE KEEPER_ID="fake-bad-schema"
  KEEPER_SCHEMA="{\\"type\\":7}")
