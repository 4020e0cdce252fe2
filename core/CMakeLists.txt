# The pure decision logic. One target per module, so a forbidden dependency is a link error.
foreach(room model raft store allocator orchestrator scheduler dispatcher identity update endpoints planner)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/CMakeLists.txt)
    add_subdirectory(${room})
  endif()
endforeach()
