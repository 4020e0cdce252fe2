# Benchmark: one real node in a pretended cluster of 10 000.
if(TARGET runtime-containerd AND TARGET net-bridge)
  add_executable(bench_mesh main.cpp)
  target_link_libraries(bench_mesh PRIVATE agent_test_node)
  target_compile_definitions(bench_mesh PRIVATE SKEP_OTHER_NODES="${CMAKE_CURRENT_SOURCE_DIR}/other_nodes.sh")
  skep_warnings(bench_mesh)
endif()
