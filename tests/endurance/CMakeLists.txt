# Repeats, corner cases and long runs, for `./dev test --all`. docs/internals/decisions/0024 says what belongs here.
skep_script_tests(1200)
skep_node_tests(1200 "endurance or aftermath" ${SKEP_LONG_NODE_TESTS})
skep_crun_tests(confinement service_settings standalone streams)
skep_balancer_tests(full_tables overlays repair strangers)
# These hold skep to deadlines of a few seconds, so they get the processors to themselves.
set_tests_properties(endurance_apps endurance_large_decision endurance_load endurance_managers endurance_net_repair
  endurance_networks endurance_restarts PROPERTIES RUN_SERIAL ON)
# Another cluster could stall a skepd, and so raise an alert before its fault.
set_tests_properties(endurance_monitoring PROPERTIES PROCESSORS 2)
# This starts containers as fast as it can, which would starve another cluster.
set_tests_properties(endurance_chaos PROPERTIES PROCESSORS 2)
# This starts sixteen Ceph clients at once.
set_tests_properties(endurance_volume_rbd PROPERTIES PROCESSORS 2 TIMEOUT 2400)

# The manual's site builds without a warning, such as one of a dead link.
add_test(NAME site COMMAND /usr/bin/python3 -B -m mkdocs build WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})

# Programs of tests/integration.
set(integration ${CMAKE_SOURCE_DIR}/tests/integration)
add_test(NAME integration.dns COMMAND bash ${integration}/dns/isolated.sh $<TARGET_FILE:dns_resolver_test>)
set_tests_properties(integration.dns PROPERTIES TIMEOUT 120 SKIP_RETURN_CODE 77)
add_test(NAME integration.net_bridge COMMAND net_bridge_test)
set_tests_properties(integration.net_bridge PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77)
add_test(NAME integration.net_cni COMMAND ${Python3_EXECUTABLE} -B ${integration}/net_cni/net_cni_test.py)
set_tests_properties(integration.net_cni PROPERTIES
  TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT SKEP_PLUGINS=${SKEP_PLUGIN_OUTPUT_DIRECTORY})
skep_isolated_test(integration.runtime_plugin.recovery 300 $<TARGET_FILE:runtime_plugin_test>
  --filenames-as-tags "[#recovery_test]")
skep_isolated_test(crun_runtime_plugin 600 ${CMAKE_SOURCE_DIR}/tests/with_crun.sh $<TARGET_FILE:runtime_plugin_test>)
skep_isolated_test(runtime_conformance 600 ${Python3_EXECUTABLE}
  ${integration}/conformance/runtime_conformance.py $<TARGET_FILE:runtime_contract_test>)

# The conformance kit over further drivers, and in further modes.
skep_conformance_test(overlay_conformance network net-vxlan process)
# On an overloaded machine, the CNI plugin macvlan once needed over 6 s here, and was killed. It wasn't reproduced.
skep_conformance_test(cni_conformance network net-cni process)
skep_conformance_test(cni_conformance_in_process network net-cni in-process)
add_test(NAME integration.lb_ebpf.conformance--in-process COMMAND skep-plugin-test $<TARGET_FILE:lb-ebpf> --in-process)
function(volume_local_conformance profile)
  add_test(NAME integration.volume_local.${profile}${ARGN}
    COMMAND skep-plugin-test $<TARGET_FILE:volume-local> --profile ${integration}/volume_local/${profile}.json ${ARGN})
endfunction()
volume_local_conformance(folder --in-process)
volume_local_conformance(tmpfs)
volume_local_conformance(tmpfs --in-process)
# Every playground runs this driver in process.
skep_conformance_test(network_conformance_in_process network net-bridge in-process)
