# Benchmark: the cost of one decision on a large cluster.
add_executable(bench_planner main.cpp)
target_link_libraries(bench_planner PRIVATE skep_planner ${SKEP_JEMALLOC})
skep_warnings(bench_planner)
