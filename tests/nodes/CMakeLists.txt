# Tests on real nodes, in a folder for each subject. Each file is an isolated test of ctest, so files run side by side.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(pytest /usr/bin/python3 -B -m pytest)

# SUBJECT/test_NAME.py becomes nodes_NAME with the tests of the first tier, and endurance_NAME with the others.
set(first_tier "daily or not endurance")
file(GLOB files CONFIGURE_DEPENDS */test_*.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
foreach(file ${files})
  string(REGEX REPLACE ".*/test_(.*)\\.py$" "\\1" name ${file})
  file(READ ${file} text)
  if(text MATCHES "mark\\.daily" OR NOT text MATCHES "\npytestmark = [^\n]*mark\\.endurance")
    skep_isolated_test(nodes_${name} 900 ${pytest} -m ${first_tier} ${file})
  endif()
  if(text MATCHES "mark\\.endurance")
    skep_isolated_test(endurance_${name} 1200 ${pytest} -m "aftermath or not (${first_tier})" ${file})
    skep_tier(endurance endurance_${name})
  endif()
endforeach()

# These hold skep to deadlines of a few seconds, or unpack large images, so they get the processors to themselves.
set_tests_properties(nodes_apps nodes_managers nodes_networks endurance_apps endurance_large_decision endurance_load
  endurance_managers endurance_month endurance_net_repair endurance_networks endurance_restarts PROPERTIES RUN_SERIAL ON)
# Another cluster could stall a skepd, and so raise an alert before its fault.
set_tests_properties(endurance_monitoring PROPERTIES PROCESSORS 2)
# This starts containers as fast as it can, which would starve another cluster.
set_tests_properties(endurance_chaos PROPERTIES PROCESSORS 2)
# This starts sixteen Ceph clients at once.
set_tests_properties(endurance_volume_rbd PROPERTIES PROCESSORS 2 TIMEOUT 2400)

# Files that are repeated with crun.
foreach(name confinement oci_runtimes service_settings standalone streams)
  file(GLOB file */test_${name}.py)
  skep_isolated_test(crun_${name} 900 ${CMAKE_SOURCE_DIR}/tests/support/with_crun.sh ${pytest} ${file})
  skep_tier(endurance crun_${name})
endforeach()

# The walkthrough.
skep_isolated_test(walkthrough_docker 600 bash ${here}/manual/walkthrough_docker_test.sh)
foreach(name ceph firewalls skep)
  skep_isolated_test(walkthrough_${name} 1200 bash ${here}/manual/walkthrough_${name}_test.sh)
  skep_tier(endurance walkthrough_${name})
endforeach()

# The longest start first, so that none runs alone in the end.
set_tests_properties(walkthrough_docker nodes_ci nodes_daily_commands nodes_https nodes_https_rules nodes_laptop nodes_notify
  nodes_samples nodes_stack_keys nodes_standby PROPERTIES COST 70)

# Whole nodes in a guest kernel. The slow clock lengthens every deadline alike: the test's, the playground's and skepd's.
set(guest 2300 --slow 5 --mem 3072 bash)
skep_guest_test(vm_walkthrough ${guest} ${here}/manual/walkthrough_ipvs_test.sh)
skep_guest_test(vm_swap ${guest} ${here}/balancing/swap_test.sh)
skep_guest_test(vm_rbd ${guest} ${here}/volumes/rbd_test.sh)
foreach(name attacks flood host_ports nat encryption)
  skep_guest_test(vm_${name} ${guest} ${here}/balancing/with_ipvs.sh ${name})
endforeach()
# Its load nearly fills an emulated processor. Beside a second guest, requests time out although nothing is wrong.
set_tests_properties(vm_swap PROPERTIES RUN_SERIAL ON)

# Machines that boot.
file(GLOB files CONFIGURE_DEPENDS */guests_*.py)
foreach(file ${files})
  cmake_path(GET file STEM name)
  skep_isolated_test(${name} 3600 ${pytest} ${file})
  skep_tier(release ${name})
endforeach()

skep_isolated_test(release_archive 600 ${pytest} ${here}/machines/release_archive.py)
skep_isolated_test(release_folders 600 ${pytest} ${here}/machines/release_folders.py)
skep_isolated_test(release_migration 1200 ${pytest} ${here}/machines/release_migration.py)
skep_isolated_test(release_old_stacks 1200 ${pytest} ${here}/machines/release_old_stacks.py)
skep_isolated_test(release_upgrade 1800 ${pytest} ${here}/machines/release_upgrade.py)
skep_isolated_test(release_tutorial 900 ${pytest} -s ${here}/machines/release_tutorial.py)
skep_tier(release release_archive release_folders release_migration release_old_stacks release_tutorial release_upgrade)
set_tests_properties(release_upgrade PROPERTIES RUN_SERIAL ON)  # no request may fail

# The table of features in ../README.md names only tests of the first tier.
get_directory_property(tests TESTS)
foreach(test ${tests})
  get_test_property(${test} LABELS tier)
  if(NOT tier)
    list(APPEND daily_tests ${test})
  endif()
endforeach()
add_test(NAME feature_table COMMAND /usr/bin/python3 -B ${here}/feature_table.py ${first_tier} ${daily_tests})

# The skepd that release_upgrade upgrades to: the same libraries, with an invented feature level.
add_executable(skepd-next ${CMAKE_SOURCE_DIR}/daemon/main.cpp ${CMAKE_SOURCE_DIR}/tests/support/fakes/next_level.cpp)
target_compile_definitions(skepd-next PRIVATE SKEP_VERSION="1.2.0")
get_target_property(libraries skepd LINK_LIBRARIES)
target_link_libraries(skepd-next PRIVATE ${libraries})
set(SKEP_HEADERS daemon)
skep_warnings(skepd-next)
skep_tier_program(release skepd-next)
