# The model's codecs: values round-trip, and bad bytes are errors.
add_executable(test_codec object_types_test.cpp raft_message_test.cpp transaction_test.cpp)
target_link_libraries(test_codec PRIVATE skep_test_main skep_store_codec skep_raft_codec)
skep_warnings(test_codec)
add_test(NAME unit_codec COMMAND test_codec)
