# Tests of what a release ships and promises, for `./dev test --release`. No other command builds them.
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
add_subdirectory(conformance)

foreach(name balancer_guide driver_guide upgrade)
  skep_isolated_test(release_${name} 1800 bash ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.sh)
endforeach()
set_tests_properties(release_upgrade PROPERTIES RUN_SERIAL ON)  # it compiles the last release first

# These isolate themselves. The second downloads packages first.
foreach(name installed_sdk package)
  add_test(NAME release_${name} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.sh)
  set_tests_properties(release_${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1200
    ENVIRONMENT "SKEP_BUILD=${CMAKE_BINARY_DIR}")
endforeach()

# Some reconfigure the build folder, from which the others install.
set_tests_properties(release_balancer_guide release_driver_guide release_installed_sdk release_package
  PROPERTIES RESOURCE_LOCK build_folder)
