# Tests of what a release ships and promises, for `./dev test --release`. No other command builds them.
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
add_subdirectory(conformance)

skep_isolated_test(release_driver_guide 1800 bash ${CMAKE_CURRENT_SOURCE_DIR}/driver_guide_test.sh)
foreach(name balancer network)
  skep_isolated_test(release_${name}_guide 1800 bash ${CMAKE_CURRENT_SOURCE_DIR}/guide_chapter_test.sh ${name})
endforeach()
skep_isolated_test(release_archive 600 /usr/bin/python3 -B -m pytest ${CMAKE_SOURCE_DIR}/tests/nodes/release_archive.py)
skep_isolated_test(release_upgrade 1800 /usr/bin/python3 -B -m pytest ${CMAKE_SOURCE_DIR}/tests/nodes/release_upgrade.py)
set_tests_properties(release_upgrade PROPERTIES RUN_SERIAL ON)  # no request may fail

# The skepd that this test upgrades to: the same libraries, with an invented feature level.
add_executable(skepd-next ${CMAKE_SOURCE_DIR}/daemon/main.cpp
  ${CMAKE_SOURCE_DIR}/tests/fakes/next_level.cpp)
target_compile_definitions(skepd-next PRIVATE SKEP_VERSION="1.1.0")
get_target_property(libraries skepd LINK_LIBRARIES)
target_link_libraries(skepd-next PRIVATE ${libraries})
set(SKEP_HEADERS daemon)
skep_warnings(skepd-next)

# This one isolates itself.
add_test(NAME release_installed_sdk COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/installed_sdk_test.sh)
set_tests_properties(release_installed_sdk PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1200
  ENVIRONMENT "SKEP_BUILD=${CMAKE_BINARY_DIR}")

file(GLOB files CONFIGURE_DEPENDS ../nodes/guests_*.py)
foreach(file ${files})
  cmake_path(GET file STEM name)
  skep_isolated_test(${name} 3600 /usr/bin/python3 -B -m pytest ${file})
endforeach()

# Some reconfigure the build folder, from which the others install.
set_tests_properties(release_balancer_guide release_driver_guide release_network_guide release_installed_sdk
  PROPERTIES RESOURCE_LOCK build_folder)
