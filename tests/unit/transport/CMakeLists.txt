# Certificates, frames, and real TLS on loopback.
if(NOT TARGET skep_session)
  include(${CMAKE_SOURCE_DIR}/daemon/agent/session/session.cmake)
endif()
add_executable(test_transport pki_test.cpp frame_test.cpp rpc_test.cpp hostile_test.cpp
  join_test.cpp renewal_test.cpp rotation_test.cpp session_test.cpp assignment_test.cpp
  flood_test.cpp tunnel_test.cpp)
target_link_libraries(test_transport PRIVATE skep_test_main skep_session skep_transport)
skep_warnings(test_transport)
add_test(NAME unit_transport COMMAND test_transport)
