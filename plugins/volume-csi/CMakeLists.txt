# The adapter for CSI plugins: needs the SDK, nlohmann_json, protobuf and gRPC's C library.
set(SKEP_HEADERS plugin)
add_custom_command(OUTPUT csi.pb.cc csi.pb.h
  COMMAND ${SKEP_PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=. csi.proto
  DEPENDS csi.proto VERBATIM)
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/csi.pb.cc PROPERTIES COMPILE_OPTIONS "-g0;-w")

skep_add_plugin(volume-csi client.cpp driver.cpp node.cpp ${CMAKE_CURRENT_BINARY_DIR}/csi.pb.cc)
target_include_directories(volume-csi PRIVATE ${CMAKE_SOURCE_DIR})
target_include_directories(volume-csi SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(volume-csi PRIVATE protobuf grpc gpr)
skep_warnings(volume-csi)
