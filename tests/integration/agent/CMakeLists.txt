# The agent on real drivers, with a private containerd, network namespace and mounts. Needs root.
if(TARGET runtime-containerd AND TARGET net-bridge)
  find_package(nlohmann_json REQUIRED)
  add_executable(agent_integration_test main.cpp node.cpp tasks_test.cpp)
  target_include_directories(agent_integration_test PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(agent_integration_test PRIVATE skep_agent skep_test_main nlohmann_json::nlohmann_json)
  target_compile_definitions(agent_integration_test PRIVATE
    SKEP_TEST_RUNTIME="$<TARGET_FILE:runtime-containerd>"
    SKEP_TEST_NETWORK="$<TARGET_FILE:net-bridge>"
    SKEP_TEST_IMAGE_SCRIPT="${CMAKE_SOURCE_DIR}/tests/integration/runtime_plugin/make_image.sh")
  skep_warnings(agent_integration_test)
  add_dependencies(agent_integration_test runtime-containerd net-bridge)
  skep_isolated_test(integration.agent 300 $<TARGET_FILE:agent_integration_test>)
endif()
