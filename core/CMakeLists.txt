# The pure decision logic. One target per module, so a forbidden dependency is a link error.
if(SKEP_COVERAGE)
  add_compile_options(-fprofile-instr-generate -fcoverage-mapping)
endif()
foreach(module model raft store allocator orchestrator scheduler dispatcher identity update endpoints probes health images status planner)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${module}/CMakeLists.txt)
    add_subdirectory(${module})
  endif()
endforeach()
