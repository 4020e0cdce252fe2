# The replicated state: its tables, what it remembers of requests, and its bytes.
skep_suite(store_test answers_test.cpp clock_step_test.cpp memory_test.cpp names_test.cpp
  split_test.cpp state_test.cpp table_test.cpp
  LINK skep_store_codec
  TEST unit.store)
