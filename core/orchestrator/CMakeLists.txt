skep_library(skep_orchestrator SOURCES modes.cpp reconcile.cpp restart.cpp share_writers.cpp versions.cpp LINK skep_data)
