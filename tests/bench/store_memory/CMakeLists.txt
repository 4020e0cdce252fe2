# Benchmark: memory per task, and how long copying the state blocks the apply thread.
add_executable(bench_store_memory main.cpp)
target_link_libraries(bench_store_memory PRIVATE skep_store_codec)
skep_warnings(bench_store_memory)
