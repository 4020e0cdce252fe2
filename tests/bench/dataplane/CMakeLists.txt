# The load of bench_dataplane.py: times connect() and send() between two network namespaces.
add_executable(bench_dataplane main.cpp)
set_source_files_properties(main.cpp PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
skep_warnings(bench_dataplane)
