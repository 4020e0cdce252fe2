skep_suite(manager_test assignments_test.cpp demotion_test.cpp expiry_test.cpp
  endpoint_feed_test.cpp failure_detector_test.cpp forwarder_test.cpp hostile_worker_test.cpp
  join_rate_test.cpp members_test.cpp peers_test.cpp queue_test.cpp
  recovery_test.cpp session_cost_test.cpp trust_test.cpp tunnels_test.cpp upgrade_test.cpp
  writes_test.cpp catch_up_test.cpp ${CMAKE_SOURCE_DIR}/tests/support/fakes/next_level.cpp
  LINK skep_session skep_manager skep_faulty_disk
  TEST unit.manager)
set_tests_properties(unit.manager PROPERTIES COST 40)  # a long suite starts early
