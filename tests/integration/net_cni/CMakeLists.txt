# net-cni with Debian's CNI plugins. The cases for ipvlan and VLANs need a guest's kernel.
set(script ${CMAKE_CURRENT_SOURCE_DIR}/net_cni_test.py)
add_test(NAME integration.net_cni COMMAND ${Python3_EXECUTABLE} -B ${script})
set_tests_properties(integration.net_cni PROPERTIES
  TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT SKEP_PLUGINS=${SKEP_PLUGIN_OUTPUT_DIRECTORY})
skep_tier(endurance integration.net_cni)
skep_guest_test(vm_ipvlan 900 --slow 5 python3 -B ${script} OtherKernel)
