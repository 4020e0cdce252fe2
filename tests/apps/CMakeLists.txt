# Real programs in real images. `./dev test` runs base_layer.py first, which needs the network.
skep_isolated_test(apps_stack 600 bash ${CMAKE_CURRENT_SOURCE_DIR}/apps_test.sh)
set_tests_properties(apps_stack PROPERTIES RUN_SERIAL ON)  # no request may fail, and no lease may expire
