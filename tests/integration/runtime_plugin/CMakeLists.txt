# The containerd driver against a real containerd that the test starts for itself. Needs root.
skep_suite(runtime_plugin_test main.cpp world.cpp plugin_host.cpp container_test.cpp exec_test.cpp
  image_test.cpp latency_test.cpp recovery_test.cpp
  LINK skep_os skep_json_schema skep_plugin_host_lib Threads::Threads ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_REGISTRY="${CMAKE_SOURCE_DIR}/tests/support/nodes/registry.py"
    SKEP_TEST_IMAGE_SCRIPT="${CMAKE_CURRENT_SOURCE_DIR}/make_image.sh"
  NEEDS runtime-containerd)
# The filter leaves out the hidden cases, and those of recovery_test.cpp.
skep_isolated_test(integration.runtime_plugin 300 $<TARGET_FILE:runtime_plugin_test>
  --filenames-as-tags "~[.]~[#recovery_test]")
skep_isolated_test(integration.runtime_plugin.recovery 300 $<TARGET_FILE:runtime_plugin_test>
  --filenames-as-tags "[#recovery_test]")
skep_isolated_test(crun_runtime_plugin 600 ${CMAKE_SOURCE_DIR}/tests/support/with_crun.sh $<TARGET_FILE:runtime_plugin_test>)
skep_tier(endurance integration.runtime_plugin.recovery crun_runtime_plugin)

# The same driver in a helper process, which is killed many times. ../conformance runs it.
skep_suite(runtime_contract_test contract_test.cpp
  LINK skep_driver_harness
  DEFINE SKEP_TEST_PLUGIN="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS runtime-containerd skep-plugin-host)
skep_tier_program(endurance runtime_contract_test)
