# Benchmark: the cost of one decision on a large cluster.
skep_test_program(bench_planner main.cpp LINK skep_planner ${SKEP_JEMALLOC})
