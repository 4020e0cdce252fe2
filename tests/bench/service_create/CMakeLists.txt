# Clients that create services through the Engine API; run by bench_service_create.py.
find_package(CLI11 REQUIRED)
skep_test_program(bench_service_create main.cpp LINK Boost::headers CLI11::CLI11)
