# Benchmark: services created per second through the queue, against the disk's flush rate.
skep_test_program(bench_queue main.cpp LINK skep_manager)
