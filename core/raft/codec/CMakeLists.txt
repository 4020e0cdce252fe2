# The wire format of raft messages.
skep_proto_library(skep_raft_proto PROTOS message.proto)
set(SKEP_HEADERS proto)
skep_library(skep_raft_codec SOURCES message_codec.cpp LINK skep_raft skep_codec skep_raft_proto)
