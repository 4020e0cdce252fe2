# Processes, files and sockets, for skep's programs and shipped drivers. It isn't part of the contract. All but linux/
# also works on macOS, for the client.
skep_library(skep_os SOURCES files.cpp process.cpp sockets.cpp LINK Threads::Threads)
if(NOT SKEP_CLIENT)
  target_sources(skep_os PRIVATE linux/namespaces.cpp)
endif()
