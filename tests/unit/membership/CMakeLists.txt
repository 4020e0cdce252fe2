skep_suite(membership_test log_health_test.cpp membership_file_test.cpp
  advertise_test.cpp image_folders_test.cpp reconcile_loop_test.cpp
  LINK skep_membership
  TEST unit.membership)
