# The examples are also the templates of `skep plugin new`; cli/plugin/embed.cmake lists them. Each also builds alone
# against an installed SDK. Here they are built for the conformance kit, which runs with the integration tests because
# it takes seconds and starts real processes.
cmake_path(SET SKEP_PLUGIN_OUTPUT_DIRECTORY NORMALIZE ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/../examples)
set(CMAKE_DIRECTORY_LABELS integration)
foreach(example lb-null net-ip volume-dir volume-dir-c)
  add_subdirectory(${example})
endforeach()
