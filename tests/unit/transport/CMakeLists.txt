# Certificates, frames, and real TLS on loopback.
skep_suite(test_transport pki_test.cpp frame_test.cpp rpc_test.cpp hostile_test.cpp join_test.cpp
  renewal_test.cpp rotation_test.cpp session_test.cpp assignment_test.cpp flood_test.cpp
  slow_test.cpp tunnel_test.cpp
  LINK skep_session skep_transport
  TEST unit_transport)
