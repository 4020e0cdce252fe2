# The raft log on a real disk in a temporary folder, and on a faulty in-memory disk.
add_executable(test_storage archive_test.cpp sqlite_log_store_test.cpp persister_test.cpp persister_long_test.cpp
  crash_test.cpp disk_fault_test.cpp snapshot_test.cpp key_test.cpp)
target_link_libraries(test_storage PRIVATE skep_test_main skep_persister skep_faulty_disk)
skep_warnings(test_storage)
add_test(NAME unit_storage COMMAND test_storage)
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  set_tests_properties(unit_storage PROPERTIES TIMEOUT 900)
endif()
