# Tests that take minutes, for `./dev test --all`.
skep_isolated_test(endurance_managers_chaos 1200 bash ${CMAKE_CURRENT_SOURCE_DIR}/managers_chaos_test.sh)
set_tests_properties(endurance_managers_chaos PROPERTIES PROCESSORS 2)  # it would starve another cluster

# Downloads packages first, and then isolates itself.
add_test(NAME endurance_package COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/package_test.sh)
set_tests_properties(endurance_package PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1200 RESOURCE_LOCK build_folder)
