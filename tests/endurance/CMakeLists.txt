# Repeats, corner cases and long runs, for `./dev test --all`. docs/decisions/0024 says what belongs here.
skep_script_tests(1200)
skep_node_tests(1200 "endurance or aftermath" ${SKEP_LONG_NODE_TESTS})
skep_balancer_tests(full_tables repair)
# These hold skep to deadlines of a few seconds, so they get the processors to themselves.
set_tests_properties(endurance_apps endurance_large_decision endurance_load endurance_managers endurance_net_repair
  endurance_networks endurance_restarts PROPERTIES RUN_SERIAL ON)
# Another cluster could stall a skepd, and so raise an alert before its fault.
set_tests_properties(endurance_monitoring PROPERTIES PROCESSORS 2)
# This starts containers as fast as it can, which would starve another cluster.
set_tests_properties(endurance_chaos PROPERTIES PROCESSORS 2)
# This starts sixteen Ceph clients at once.
set_tests_properties(endurance_volume_rbd PROPERTIES PROCESSORS 2 TIMEOUT 2400)

skep_isolated_test(runtime_conformance 600 ${Python3_EXECUTABLE}
  ${CMAKE_SOURCE_DIR}/tests/integration/conformance/runtime_conformance.py $<TARGET_FILE:runtime_contract_test>)
# Every playground runs this driver in process.
skep_conformance_test(network_conformance_in_process network net-bridge in-process)
