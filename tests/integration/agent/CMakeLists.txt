# The agent on real drivers, with a private containerd, network namespace and mounts. Needs root.
if(TARGET runtime-containerd AND TARGET net-bridge)
  add_library(agent_test_node OBJECT main.cpp node.cpp)
  target_include_directories(agent_test_node PUBLIC ${CMAKE_SOURCE_DIR})
  target_link_libraries(agent_test_node PUBLIC skep_agent skep_dns_client skep_test_main nlohmann_json::nlohmann_json)
  target_compile_definitions(agent_test_node PRIVATE
    SKEP_TEST_RUNTIME="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_NETWORK="$<TARGET_FILE:net-bridge>"
    SKEP_TEST_IMAGE_SCRIPT="${CMAKE_SOURCE_DIR}/tests/integration/runtime_plugin/make_image.sh")
  skep_warnings(agent_test_node)
  add_dependencies(agent_test_node runtime-containerd net-bridge)

  add_executable(agent_integration_test tasks_test.cpp)
  target_link_libraries(agent_integration_test PRIVATE agent_test_node)
  skep_warnings(agent_integration_test)
  skep_isolated_test(integration.agent 300 $<TARGET_FILE:agent_integration_test>)
endif()
