# The sockets of published ports: the skep-ports program, and the library with which skepd makes
# them.
find_package(Boost 1.81 REQUIRED)

skep_library(skep_ports SOURCES reservations.cpp sockets.cpp
  LINK skep_model Boost::headers Threads::Threads PRIVATE_LINK skep_async skep_base)

add_executable(skep-ports main.cpp relay.cpp)
target_link_libraries(skep-ports PRIVATE skep_base Boost::headers Threads::Threads)
target_link_options(skep-ports PRIVATE -Wl,--as-needed)
skep_warnings(skep-ports)
