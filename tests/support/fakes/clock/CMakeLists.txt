# An LD_PRELOAD library that gives a daemon a wrong clock (tests/nodes/cluster/test_clocks.py).
add_library(skep_wrong_clock MODULE wrong_clock.c)
set_target_properties(skep_wrong_clock PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(skep_wrong_clock PRIVATE ${CMAKE_DL_LIBS})
