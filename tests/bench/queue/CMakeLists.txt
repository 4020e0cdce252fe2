# Benchmark: services created per second through the queue, against the disk's flush rate.
add_executable(bench_queue main.cpp)
target_link_libraries(bench_queue PRIVATE skep_manager)
skep_warnings(bench_queue)
