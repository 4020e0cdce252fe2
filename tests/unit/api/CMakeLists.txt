# Docker JSON parsing and printing, rejected input, spec and constraint rules, and object lookup.
skep_suite(api_tests access_test.cpp api_world.cpp connection_test.cpp constraint_test.cpp
  docker_json_test.cpp docker_paths_test.cpp images_test.cpp large_read_test.cpp lookup_test.cpp
  mounts_test.cpp forwarding_test.cpp detach_keys_test.cpp log_drivers_test.cpp log_merge_test.cpp
  logins_test.cpp usage_test.cpp modes_test.cpp standalone_container_test.cpp query_test.cpp
  refusals_test.cpp networks_test.cpp validate_test.cpp volumes_test.cpp
  LINK skep_api skep_daemon_features skep_async skep_storage skep_docker_json skep_codec skep_model
  TEST unit-api)
add_executable(list_routes list_routes.cpp)
target_link_libraries(list_routes PRIVATE skep_api skep_daemon_features)
set(SKEP_HEADERS daemon)
skep_warnings(list_routes)
