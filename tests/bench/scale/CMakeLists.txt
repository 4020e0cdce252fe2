# Light agents, for bench_scale.py. An integration test uses them too, so they are always built.
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL OFF)
set(SKEP_HEADERS leader)
add_executable(light_agents light_agent.cpp main.cpp)
set_target_properties(light_agents PROPERTIES EXCLUDE_FROM_ALL OFF)
target_link_libraries(light_agents PRIVATE skep_rpc skep_session ${SKEP_JEMALLOC})
skep_warnings(light_agents)
