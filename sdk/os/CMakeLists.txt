# Processes, files, sockets and namespaces, for skep's programs and shipped drivers. It isn't part of the contract.
skep_library(skep_os SOURCES files.cpp namespaces.cpp process.cpp sockets.cpp LINK Threads::Threads)
