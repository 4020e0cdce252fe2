# Benchmark: the cost of a driver call, in and out of process.
skep_test_program(bench_plugin_call main.cpp
  LINK skep_plugin_host_lib ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS skep-plugin-host fake-behaviour fake-crashes)
