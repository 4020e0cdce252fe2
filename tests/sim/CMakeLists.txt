# The simulator runs the shipped core as managers on virtual time, with seeded faults. Unlike the other tests it is
# optimised, to cover more seeds.
add_compile_options(-O2)
set(SKEP_HEADERS store)
skep_library(skep_sim_runner SOURCES runner.cpp trace.cpp LINK skep_model)
skep_library(skep_sim_parts
  SOURCES clients.cpp device.cpp faults.cpp host.cpp invariants.cpp journal.cpp linearizability.cpp
    membership.cpp network.cpp profile.cpp sqlite_disk.cpp state_machine.cpp store_machine.cpp world.cpp
  LINK skep_sim_runner skep_store_codec skep_raft skep_faulty_disk)
add_executable(skep_sim main.cpp)
target_link_libraries(skep_sim PRIVATE skep_sim_parts)
skep_warnings(skep_sim)

# The planner with pretended nodes, which unit tests and transcripts use too.
skep_library(planner_world SOURCES ../unit/planner/world.cpp LINK skep_planner skep_test_features)
skep_library(skep_sim_seeds SOURCES seeds.cpp LINK skep_model)
add_executable(skep_sim_updates updates.cpp)
add_executable(skep_sim_deploys deploys.cpp)
foreach(program skep_sim_deploys skep_sim_updates)
  target_link_libraries(${program} PRIVATE planner_world skep_sim_seeds)
  skep_warnings(${program})
endforeach()

# The same with disks and a repository, for the rules of volumes and backups.
skep_library(data_machines SOURCES data/backups.cpp data/machines.cpp data/operations.cpp data/standbys.cpp LINK planner_world)
add_executable(skep_sim_data data/day.cpp data/ledger.cpp data/main.cpp data/stacks.cpp)
add_executable(skep_sim_fences fences/main.cpp fences/site.cpp)
foreach(program skep_sim_data skep_sim_fences)
  target_link_libraries(${program} PRIVATE data_machines planner_world skep_sim_seeds)
  skep_warnings(${program})
endforeach()

# skep_sim_test(name seeds daily_seeds command...): in a daily build a seed takes about ten times as long.
function(skep_sim_test name seeds daily_seeds)
  if(SKEP_DAILY_BUILD)
    set(seeds ${daily_seeds})
  endif()
  add_test(NAME ${name} COMMAND ${ARGN} --seeds ${seeds})
endfunction()

add_subdirectory(cluster)

set(SKEP_HEADERS test)
skep_suite(test_sim journal_test.cpp linearizability_test.cpp LINK skep_sim_parts TEST sim_parts)
target_compile_options(test_sim PRIVATE "SHELL:-O0")  # CMake would drop a repeated plain option

skep_sim_test(sim_data 500 50 skep_sim_data)
# A machine joins again with the writes that a promotion has left behind.
add_test(NAME sim_data_unsent_writes_after_a_rejoin COMMAND skep_sim_data 40869)
# An upload is moved away from the node on which a standby was to replace it.
add_test(NAME sim_data_upload_leaves_a_standby COMMAND skep_sim_data 47338)
# A task that is cut off writes first to its folder, and so do new replicas on another node.
add_test(NAME sim_data_first_writes_on_two_nodes COMMAND skep_sim_data 575667789990)
# An empty volume is moved away from a machine that has the name of a lost one.
add_test(NAME sim_data_a_move_from_an_heir COMMAND skep_sim_data 662507443429)
skep_sim_test(sim_deploys 500 50 skep_sim_deploys)
skep_sim_test(sim_fences 1000 100 skep_sim_fences)
if(NOT SKEP_DAILY_BUILD)  # some rules need thousands of seeds
  add_test(NAME sim_fences_notice_broken_rules COMMAND skep_sim_fences --broken)
  set_tests_properties(sim_fences_notice_broken_rules PROPERTIES TIMEOUT 900)
endif()
skep_sim_test(sim_updates 2000 50 skep_sim_updates)
# Regression: a stop-first update followed by a start-first one put two replicas on a node limited to one.
add_test(NAME sim_updates_order_changes COMMAND skep_sim_updates 868090953862)
# A rollback to one replica comes while that slot is moving.
add_test(NAME sim_updates_rollback_in_a_move COMMAND skep_sim_updates 377485952320)
# Uses fresh seeds and prints the base. Each seed runs twice to check determinism.
skep_sim_test(sim_fresh_seeds 200 20 skep_sim --steps 2000 --twice)
# Uses the daemon's real log store, which dominates the run time, hence fewer ticks.
skep_sim_test(sim_sqlite_seeds 200 20 skep_sim --sqlite --steps 400)
set_tests_properties(sim_fresh_seeds sim_sqlite_seeds PROPERTIES RUN_SERIAL ON)
