# The replicated state: its tables, what it remembers of requests, and its bytes.
add_executable(store_test answers_test.cpp clock_step_test.cpp memory_test.cpp names_test.cpp split_test.cpp state_test.cpp
  table_test.cpp)
target_link_libraries(store_test PRIVATE skep_store_codec skep_test_main)
skep_warnings(store_test)
add_test(NAME unit.store COMMAND store_test)
