# The model's codecs: values round-trip, and bad bytes are errors.
skep_suite(test_codec early_test.cpp object_types_test.cpp raft_message_test.cpp transaction_test.cpp
  LINK skep_data skep_store_codec skep_raft_codec
  TEST unit_codec)
