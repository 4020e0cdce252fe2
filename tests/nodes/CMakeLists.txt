# Tests on real nodes, written for pytest. Each file is one isolated test of ctest, so files run side by side.
skep_node_tests(900 "not endurance" ${SKEP_QUICK_NODE_TESTS})
skep_crun_tests(oci_runtimes)

# These hold skep to deadlines of a few seconds, or unpack large images, so they get the processors to themselves.
set_tests_properties(nodes_apps nodes_managers nodes_networks PROPERTIES RUN_SERIAL ON)
