# Join tokens and the access table.
skep_suite(test_identity token_test.cpp access_test.cpp renewal_test.cpp rotation_test.cpp
  LINK skep_identity
  TEST unit_identity)
