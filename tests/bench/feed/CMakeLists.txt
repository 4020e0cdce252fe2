# Benchmark: what it costs the leader to make the nodes' items.
add_executable(bench_feed main.cpp)
target_link_libraries(bench_feed PRIVATE skep_manager)
skep_warnings(bench_feed)
