# An LD_PRELOAD library that makes a daemon's TLS handshakes costly (tests/nodes/cluster/test_slow_managers.py).
find_package(OpenSSL 3 REQUIRED)
add_library(skep_costly_tls MODULE costly_tls.c)
set_target_properties(skep_costly_tls PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(skep_costly_tls PRIVATE OpenSSL::SSL ${CMAKE_DL_LIBS})
