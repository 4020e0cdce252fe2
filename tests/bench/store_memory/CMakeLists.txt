# Benchmark: memory per task, and how long copying the state blocks the apply thread.
skep_test_program(bench_store_memory main.cpp LINK skep_store_codec)
