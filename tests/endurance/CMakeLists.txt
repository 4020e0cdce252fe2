# Tests that take minutes, for `./dev test --all`.
skep_isolated_test(endurance_managers_chaos 1200 bash ${CMAKE_CURRENT_SOURCE_DIR}/managers_chaos_test.sh)
