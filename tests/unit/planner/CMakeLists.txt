skep_suite(planner_test addresses_test.cpp backups_test.cpp data_marks_test.cpp data_upgrade_test.cpp data_paths_test.cpp encryption_test.cpp network_drivers_test.cpp
  network_requests_test.cpp file_requests_test.cpp deadlines_test.cpp feature_level_test.cpp
  floating_addresses_test.cpp lost_tasks_test.cpp share_writers_test.cpp generic_resources_test.cpp https_proxy_test.cpp image_requests_test.cpp leases_test.cpp lock_test.cpp
  node_claims_test.cpp one_machine_test.cpp one_volume_test.cpp modes_test.cpp outages_test.cpp placement_test.cpp planner_test.cpp
  recovery_test.cpp root_rotation_test.cpp stack_requests_test.cpp store_test.cpp scale_test.cpp
  tunnels_test.cpp batches_test.cpp user_requests_test.cpp visitors_test.cpp volume_claims_test.cpp weights_test.cpp
  ${CMAKE_SOURCE_DIR}/tests/support/fakes/next_level.cpp
  LINK planner_world skep_status
  TEST unit.planner)
