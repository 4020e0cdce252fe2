# Benchmarks; none runs as a test. `./dev bench` builds the one it needs. `./dev test --release` builds them all.
# On a busy machine, tail latency shows the scheduler's time slice: a preempted thread looks like a slow disk.
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
set(SKEP_HEADERS std)
add_compile_options(-O2)
file(GLOB benches CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(bench ${benches})
  get_filename_component(folder ${bench} DIRECTORY)
  add_subdirectory(${folder})
endforeach()
