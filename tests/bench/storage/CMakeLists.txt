# Benchmark: the raft log's durable commits per second.
add_executable(bench_storage main.cpp)
target_link_libraries(bench_storage PRIVATE skep_storage)
skep_warnings(bench_storage)
