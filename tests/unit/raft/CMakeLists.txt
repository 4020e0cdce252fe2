# Raft in isolation: no disk or clock, and tests order all messages and completions.
skep_suite(test_raft chaos_test.cpp configuration_test.cpp election_test.cpp forced_group_test.cpp
  group.cpp hostile_test.cpp log_test.cpp membership_test.cpp quorum_test.cpp raft_test.cpp
  reads_test.cpp replication_test.cpp snapshot_test.cpp
  LINK skep_raft
  TEST unit_raft)
