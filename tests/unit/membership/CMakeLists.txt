add_executable(membership_test log_health_test.cpp membership_file_test.cpp node_name_test.cpp
  advertise_test.cpp image_folders_test.cpp reconcile_loop_test.cpp)
target_link_libraries(membership_test PRIVATE skep_membership skep_test_main)
skep_warnings(membership_test)
add_test(NAME unit.membership COMMAND membership_test)
