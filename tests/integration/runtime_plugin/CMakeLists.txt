# The containerd driver against a real containerd that the test starts for itself. Needs root.
add_executable(runtime_plugin_test main.cpp world.cpp plugin_host.cpp container_test.cpp exec_test.cpp
  image_test.cpp latency_test.cpp recovery_test.cpp)
target_include_directories(runtime_plugin_test PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(runtime_plugin_test PRIVATE skep_os skep_json_schema skep_plugin_host_lib
  skep_test_main Threads::Threads ${CMAKE_DL_LIBS})
target_compile_definitions(runtime_plugin_test PRIVATE
  SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>"
  SKEP_TEST_REGISTRY="${CMAKE_CURRENT_SOURCE_DIR}/../conformance/registry.py"
  SKEP_TEST_IMAGE_SCRIPT="${CMAKE_CURRENT_SOURCE_DIR}/make_image.sh")
skep_warnings(runtime_plugin_test)
add_dependencies(runtime_plugin_test runtime-containerd)
skep_isolated_test(integration.runtime_plugin 300 $<TARGET_FILE:runtime_plugin_test>)

# The same driver in a helper process, which is killed many times. It takes minutes, so
# tests/endurance runs it.
add_executable(runtime_contract_test contract_test.cpp)
target_link_libraries(runtime_contract_test PRIVATE skep_driver_harness skep_test_main)
target_compile_definitions(runtime_contract_test PRIVATE
  SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>" SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")
skep_warnings(runtime_contract_test)
add_dependencies(runtime_contract_test runtime-containerd skep-plugin-host)
