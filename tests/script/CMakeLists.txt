# Transcripts of the core: command, `----`, expected output. `script_raft --rewrite FILE...` writes the current output
# into the files, for review as a diff.
add_executable(script_raft transcript.cpp raft_commands.cpp raft_group.cpp raft_show.cpp)
target_link_libraries(script_raft PRIVATE skep_raft)
add_executable(script_update transcript.cpp update_commands.cpp ../unit/planner/world.cpp)
target_link_libraries(script_update PRIVATE skep_planner)
foreach(subject raft update)
  skep_warnings(script_${subject})
  file(GLOB transcripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${subject}/*.txt)
  foreach(transcript ${transcripts})
    get_filename_component(stem ${transcript} NAME_WE)
    add_test(NAME script_${subject}_${stem} COMMAND script_${subject} ${transcript})
  endforeach()
endforeach()
