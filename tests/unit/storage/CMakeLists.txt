# The raft log on a real disk in a temporary folder, and on a faulty in-memory disk.
skep_suite(test_storage archive_test.cpp sqlite_log_store_test.cpp persister_test.cpp
  persister_long_test.cpp crash_test.cpp disk_fault_test.cpp snapshot_test.cpp key_test.cpp
  LINK skep_persister skep_faulty_disk)
# The sweeps over power cuts and flipped bits use one thread, and take most of the time.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=thread")
  set(storage_cases ~[sweep])
endif()
add_test(NAME unit_storage COMMAND test_storage ${storage_cases})
set_tests_properties(unit_storage PROPERTIES TIMEOUT 900 COST 1000)  # starts first
