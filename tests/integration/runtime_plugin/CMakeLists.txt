# The containerd driver against a real containerd that the test starts for itself. Needs root.
skep_suite(runtime_plugin_test main.cpp world.cpp plugin_host.cpp container_test.cpp exec_test.cpp
  image_test.cpp latency_test.cpp recovery_test.cpp
  LINK skep_os skep_json_schema skep_plugin_host_lib Threads::Threads ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_REGISTRY="${CMAKE_CURRENT_SOURCE_DIR}/../conformance/registry.py"
    SKEP_TEST_IMAGE_SCRIPT="${CMAKE_CURRENT_SOURCE_DIR}/make_image.sh"
  NEEDS runtime-containerd)
# The filter leaves out the hidden cases, and those of recovery_test.cpp, which tests/endurance runs.
skep_isolated_test(integration.runtime_plugin 300 $<TARGET_FILE:runtime_plugin_test>
  --filenames-as-tags "~[.]~[#recovery_test]")

# The same driver in a helper process, which is killed many times. It takes minutes, so
# tests/endurance runs it.
skep_suite(runtime_contract_test contract_test.cpp
  LINK skep_driver_harness
  DEFINE SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS runtime-containerd skep-plugin-host)
skep_endurance_program(runtime_contract_test)
