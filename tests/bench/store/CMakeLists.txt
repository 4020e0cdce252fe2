# Durable writes and linearizable reads on three members, against etcd. Run by bench_store.py.
find_program(SKEP_PROTOC protoc REQUIRED)
set(generated ${CMAKE_CURRENT_BINARY_DIR}/etcd.pb.cc ${CMAKE_CURRENT_BINARY_DIR}/etcd.pb.h)
add_custom_command(OUTPUT ${generated}
  COMMAND ${SKEP_PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${CMAKE_CURRENT_BINARY_DIR} etcd.proto
  DEPENDS etcd.proto VERBATIM)
add_executable(bench_store_etcd etcd_load.cpp ${generated})
find_package(CLI11 REQUIRED)
target_include_directories(bench_store_etcd PRIVATE ${CMAKE_SOURCE_DIR})
target_include_directories(bench_store_etcd SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(bench_store_etcd PRIVATE ${SKEP_GRPC} protobuf CLI11::CLI11)

add_executable(bench_store_skep skep_load.cpp)
target_include_directories(bench_store_skep PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(bench_store_skep PRIVATE skep_manager CLI11::CLI11)
