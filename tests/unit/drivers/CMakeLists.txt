# The loader and the typed clients, against the fake plugins of tests/support/fakes/plugins.
skep_suite(drivers_test plugin_note_test.cpp plugin_test.cpp driver_set_test.cpp
  supervisor_test.cpp restart_policy_test.cpp plugin_metrics_test.cpp config_view_test.cpp
  plugin_log_test.cpp
  LINK skep_drivers
  DEFINE SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS skep-plugin-host fake-crashes fake-keeper fake-lb fake-slow-runtime fake-two-kinds
    fake-own-run-time fake-bad-schema fake-behaviour fake-throws fake-sdk fake-old-abi
    fake-new-host fake-differs fake-no-note fake-undefined
  TEST drivers)
set_tests_properties(drivers PROPERTIES COST 70)  # the longest suite starts first
