# Tests on real nodes, written for pytest. Each file is one isolated test of ctest, so files run side by side.
skep_node_tests(900 "not endurance" ${SKEP_QUICK_NODE_TESTS})
