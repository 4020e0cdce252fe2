# Benchmark: what it costs the leader to make the nodes' items.
skep_test_program(bench_feed main.cpp LINK skep_manager)
