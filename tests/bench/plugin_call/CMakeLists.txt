# Benchmark: the cost of a driver call, in and out of process.
add_executable(bench_plugin_call main.cpp)
target_link_libraries(bench_plugin_call PRIVATE skep_plugin_host_lib ${CMAKE_DL_LIBS})
target_compile_definitions(bench_plugin_call PRIVATE
  SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
  SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")
add_dependencies(bench_plugin_call skep-plugin-host fake-behaviour fake-crashes)
skep_warnings(bench_plugin_call)
