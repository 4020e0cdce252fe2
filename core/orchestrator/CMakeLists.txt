skep_library(skep_orchestrator SOURCES modes.cpp reconcile.cpp restart.cpp LINK skep_store)
