# Benchmark: the raft log's durable commits per second.
skep_test_program(bench_storage main.cpp LINK skep_storage)
