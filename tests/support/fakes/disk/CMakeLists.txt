# An LD_PRELOAD library that injects disk faults into a daemon
# (tests/support/nodes/faulty_disk.py).
add_library(skep_fault_disk MODULE fault_disk.c)
set_target_properties(skep_fault_disk PROPERTIES PREFIX ""
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(skep_fault_disk PRIVATE ${CMAKE_DL_LIBS} Threads::Threads)
