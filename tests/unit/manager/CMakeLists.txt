add_executable(manager_test assignments_test.cpp demotion_test.cpp expiry_test.cpp endpoint_feed_test.cpp
  failure_detector_test.cpp forwarder_test.cpp hostile_worker_test.cpp join_rate_test.cpp members_test.cpp
  node_limits_test.cpp peers_test.cpp queue_test.cpp recovery_test.cpp session_cost_test.cpp trust_test.cpp
  tunnels_test.cpp upgrade_test.cpp writes_test.cpp catch_up_test.cpp)
target_link_libraries(manager_test PRIVATE skep_session skep_manager skep_test_main skep_faulty_disk)
skep_warnings(manager_test)
target_sources(manager_test PRIVATE ${CMAKE_SOURCE_DIR}/tests/fakes/next_level.cpp)
add_test(NAME unit.manager COMMAND manager_test)
