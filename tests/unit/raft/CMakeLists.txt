# Raft in isolation: no disk or clock, and tests order all messages and completions.
add_executable(test_raft chaos_test.cpp configuration_test.cpp election_test.cpp
  forced_group_test.cpp group.cpp hostile_test.cpp
  log_test.cpp membership_test.cpp quorum_test.cpp raft_test.cpp reads_test.cpp
  replication_test.cpp snapshot_test.cpp)
target_link_libraries(test_raft PRIVATE skep_test_main skep_raft)
skep_warnings(test_raft)
add_test(NAME unit_raft COMMAND test_raft)
