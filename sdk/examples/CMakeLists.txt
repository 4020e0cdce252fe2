# The examples are also the templates of `skep plugin new`; cli/plugin/embed.cmake lists them. Each also builds alone
# against an installed SDK. Here they are built for the conformance kit, which takes seconds and starts real processes.
# So it checks one example with the integration tests, and the others in `./dev test --all`.
cmake_path(SET SKEP_PLUGIN_OUTPUT_DIRECTORY NORMALIZE ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/../examples)
set(CMAKE_DIRECTORY_LABELS integration)
add_subdirectory(volume-dir-c)
set(CMAKE_DIRECTORY_LABELS integration endurance)
set(SKEP_HEADERS plugin)
foreach(example lb-null net-ip volume-dir)
  add_subdirectory(${example})
  skep_headers(${example})
endforeach()
unset(CMAKE_DIRECTORY_LABELS)
