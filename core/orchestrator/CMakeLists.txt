skep_library(skep_orchestrator SOURCES modes.cpp reconcile.cpp restart.cpp versions.cpp LINK skep_data)
