# From a service's spec to what a node's balancer and resolver do, through the real planner and feed.
add_executable(routing_test routing_test.cpp standalone_networks_test.cpp resolv_conf_test.cpp subsets_test.cpp ../planner/world.cpp)
target_link_libraries(routing_test PRIVATE skep_agent skep_dns_names skep_planner skep_transport skep_test_main)
skep_warnings(routing_test)
add_test(NAME unit.routing COMMAND routing_test)
