# From a service's spec to what a node's balancer and resolver do, through the real planner and feed.
skep_suite(routing_test routing_test.cpp standalone_networks_test.cpp resolv_conf_test.cpp
  subsets_test.cpp
  LINK skep_agent skep_dns_names planner_world skep_transport
  TEST unit.routing)
