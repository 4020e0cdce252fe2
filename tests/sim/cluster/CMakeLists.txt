# disk.cpp and rpc.cpp define all that skep_persister and skep_rpc would, so the linker takes nothing from those.
set(SKEP_HEADERS leader)
find_package(spdlog REQUIRED)
add_executable(skep_sim_cluster checks.cpp disk.cpp faults.cpp machines.cpp main.cpp node.cpp rpc.cpp service_checks.cpp
  storage.cpp tasks.cpp users.cpp world.cpp)
target_link_libraries(skep_sim_cluster PRIVATE skep_sim_runner skep_manager skep_test_features skep_session skep_volume_queues spdlog::spdlog)
skep_warnings(skep_sim_cluster)

# Uses fresh seeds and prints the base. `./dev soak cluster` runs many more.
skep_sim_test(sim_cluster_seeds 100 10 skep_sim_cluster)
skep_sim_test(sim_cluster_repeats 4 1 skep_sim_cluster --from 11 --twice)
skep_sim_test(sim_cluster_restarts 20 2 skep_sim_cluster restarts --from 1)
set_tests_properties(sim_cluster_seeds PROPERTIES RUN_SERIAL ON)
