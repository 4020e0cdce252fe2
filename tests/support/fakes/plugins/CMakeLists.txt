# Small well-behaved and misbehaving drivers for the tests of lib/host and daemon/drivers.
#
# Each uses the SDK's version script, but may deliberately lack something, so not all use the strict
# linking of skep_add_plugin (-z defs).
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)

# fake_driver(name source definitions...)
function(fake_driver name source)
  skep_add_plugin(${name} ${source})
  target_link_libraries(${name} PRIVATE Threads::Threads)
  target_compile_definitions(${name} PRIVATE ${ARGN})
endfunction()

fake_driver(fake-behaviour behaviour.c)
skep_add_plugin(fake-throws throws.cpp)
skep_add_plugin(fake-crashes crashes.cpp)
target_include_directories(fake-crashes PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(fake-crashes PRIVATE Threads::Threads)
skep_add_plugin(fake-console console_runtime.cpp)
skep_add_plugin(fake-sdk sdk_driver.cpp)
target_link_libraries(fake-sdk PRIVATE nlohmann_json::nlohmann_json)
skep_add_plugin(fake-disk disk.cpp)
skep_add_plugin(fake-tunnels tunnels.cpp)
target_include_directories(fake-tunnels PRIVATE ${CMAKE_SOURCE_DIR})
block()
  set(SKEP_HEADERS plugin)
  skep_headers(fake-console)
  skep_headers(fake-disk)
  skep_headers(fake-sdk)
  skep_headers(fake-tunnels)
endblock()
fake_driver(fake-old-abi identity.c FAKE_MUST_NOT_LOAD FAKE_ABI="9.0" FAKE_HOST="0" FAKE_ID="fake")
fake_driver(fake-new-host identity.c FAKE_MUST_NOT_LOAD FAKE_ABI="1.7" FAKE_HOST="7" FAKE_ID="fake")
fake_driver(fake-differs identity.c FAKE_ABI="1.1" FAKE_HOST="0" FAKE_ID="other")
fake_driver(fake-no-note identity.c FAKE_MUST_NOT_LOAD)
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
  FAKE_ABI="1.1" FAKE_HOST="0" FAKE_ID="fake")
fake_driver(fake-keeper keeper.c)
fake_driver(fake-lb keeper.c KEEPER_ID="fake-lb" KEEPER_INTERFACES="skep.base/1 skep.lb/1")
fake_driver(fake-slow-runtime keeper.c KEEPER_ID="fake-slow-runtime"
  KEEPER_INTERFACES="skep.base/1 skep.runtime/1")
fake_driver(fake-two-kinds keeper.c KEEPER_ID="fake-two-kinds"
  KEEPER_INTERFACES="skep.base/1 skep.volume/1 skep.network/1")
fake_driver(fake-own-run-time keeper.c KEEPER_ID="fake-own-run-time"
  KEEPER_FLAGS=SKEP_PLUGIN_PROCESS_ONLY)
skep_add_plugin(fake-bad-schema keeper.c)
target_link_libraries(fake-bad-schema PRIVATE Threads::Threads)
target_compile_definitions(fake-bad-schema PRIVATE KEEPER_ID="fake-bad-schema"
  KEEPER_SCHEMA="{\\"type\\":7}")
