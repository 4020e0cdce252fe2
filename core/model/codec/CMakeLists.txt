# The wire and disk format of the model. skep_proto is protoc's output; skep_codec converts it to and from model values.
skep_proto_library(skep_proto PROTOS common.proto cluster.proto node.proto service.proto task.proto
  network.proto file.proto volume.proto stack.proto transaction.proto)
set(SKEP_HEADERS proto)
skep_library(skep_codec SOURCES common.cpp early.cpp required_level.cpp spec_weight.cpp tables.cpp LINK skep_model skep_proto)
