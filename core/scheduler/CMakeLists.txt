skep_library(skep_scheduler SOURCES candidates.cpp filters.cpp volume_nodes.cpp group_members.cpp groups.cpp node_load.cpp outages.cpp reboots.cpp scheduler.cpp spread.cpp tunnels.cpp volume_fit.cpp
  LINK skep_data PRIVATE_LINK skep_allocator skep_codec)
